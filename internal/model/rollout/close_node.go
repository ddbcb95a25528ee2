package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// watchProbes is how long a shadow must have run before the node of a service with probes is closed. Only under a shadow
// does a node tell the calls of host-network pods to those ports from the kubelet's. It covers the usual scrape intervals.
const watchProbes = 5 * time.Minute

// openToNode returns the enforced services of the run whose node may call every port.
func (r *Run) openToNode() (services []string) {
	for _, x := range r.exposure.Services {
		if x.OpenToNode && x.Mode == enforceMode && x.Ingress.Isolated && r.Opts.Selects(x.Service) {
			services = append(services, x.Service)
		}
	}
	slices.Sort(services)
	return services
}

// PlanCloseNode plans the next step toward allowNode: false, and says why other services cannot take it.
func (r *Run) PlanCloseNode(ctx context.Context, now *Facts) (Plan, error) {
	plan, err := r.planNodes(ctx, now, r.openToNode())
	plan.Steps = append(r.discardNodeShadows(now), plan.Steps...)

	// The exposure also lists services that have gone, which no run of protect accepts. With --out, the report lists none.
	for _, s := range Assess(r.Facts, r.Opts).Services {
		x := r.exposures[s.Name]
		if x != nil && x.OpenToNode && (x.Mode != enforceMode || !x.Ingress.Isolated) {
			plan.Waitf("", "%s stays open to its %s: the calls to it are not enforced yet; first run: %s",
				r.Facts.Words.Name(x.Service), r.Facts.Words.Node(), r.Facts.Suggest(advice.Protect, command.Protect(x.Service), x.Service))
		}
	}
	return plan, err
}

// planNodes plans a shadow for each of some services or, once all have one, the edits of their policies.
func (r *Run) planNodes(ctx context.Context, now *Facts, services []string) (plan Plan, _ error) {
	if len(services) == 0 {
		return plan, nil
	}
	p, err := r.Advisor.Patch(ctx, api.PatchRequest{CloseNode: services}, r.Opts.Out)
	if err != nil {
		return plan, err
	}

	try := &Step{Action: TryNode, State: Planned, Change: Change{Shadow: true}}
	var tried []api.NodeClosing
	for _, x := range p.NodeClosings {
		switch {
		case x.Obstacle != "":
			plan.Waitf("", "%s stays open to its %s: %s", r.Facts.Words.Name(x.Service), r.Facts.Words.Node(), quote.Text(x.Obstacle))
		case now.nodeShadow(x.Service) == nil:
			r.addNodeShadow(try, x)
		case !r.awaitsProbeClients(ctx, &plan, x, now.nodeShadow(x.Service)):
			tried = append(tried, x)
		}
	}
	if len(try.Services) > 0 {
		try.SetChange(try.Change)
		plan.Steps = []*Step{try}
		return plan, nil
	}

	// A service with a call that needs a decision does not hold back the others.
	for len(tried) > 0 {
		step := r.closingNodes(ctx, now, tried, p.Edits)
		preview, err := r.Preview(ctx, step)
		if err != nil {
			return plan, err
		}
		held := r.judge(ctx, step, preview)
		if len(held) == 0 {
			plan.Steps = []*Step{step}
			break
		}
		plan.Add(r.Admit(ctx, step, preview))
		tried = slices.DeleteFunc(tried, func(x api.NodeClosing) bool { return len(held[x.Service]) > 0 })
	}
	return plan, nil
}

// discardNodeShadows returns the step that deletes the generated shadows of services whose node is closed already, or none.
// Release v0.7.0 left those in Kubernetes, and so does a user who writes the field by hand.
func (r *Run) discardNodeShadows(now *Facts) []*Step {
	if r.Opts.Out != "" { // such a run changes only files
		return nil
	}
	open := r.openToNode()
	closesNode := func(p ActivePolicy) bool { return !p.Shadow() && p.parsed != nil && p.parsed.Spec.NoNode }
	needsShadow := func(service string) bool {
		return !r.Opts.Selects(service) || slices.Contains(open, service) || len(now.selecting(service, closesNode)) == 0
	}

	step := &Step{Action: Discard, State: Planned, Change: Change{Shadow: true}}
	for _, p := range now.Policies {
		services := slices.Concat(p.Selects, p.Stopped)
		isDeletable := p.Source == state.SourceAPI || p.Source == state.SourceKubernetes
		isGenerated := p.Shadow() && !p.wide && permit.IsNodeShadow(p.parsed) && permit.HasNodeShadowName(p.parsed)
		if isDeletable && isGenerated && len(services) > 0 && !slices.ContainsFunc(services, needsShadow) {
			step.Services = append(step.Services, services...)
			step.Change.Deletes = append(step.Change.Deletes, p.storedName())
		}
	}
	if len(step.Services) == 0 {
		return nil
	}
	step.Services = ordered.Union(step.Services)
	return []*Step{step}
}

// nodeShadow returns the shadow that tries to close the node of a service, or nil.
func (f *Facts) nodeShadow(service string) *ActivePolicy {
	for _, p := range f.selecting(service, ActivePolicy.Shadow) {
		if !p.wide && permit.IsNodeShadow(p.parsed) {
			return &p
		}
	}
	return nil
}

func (r *Run) addNodeShadow(step *Step, x api.NodeClosing) {
	d := Document{Key: ParseOne(x.Shadow).Key(), Text: x.Shadow}
	if r.Opts.Out != "" {
		d.Edit = &api.PolicyText{PolicyName: api.PolicyName(d.Key), After: x.Shadow}
	}
	step.Change.Docs = append(step.Change.Docs, d)
	r.describeClosing(step, x)
}

// awaitsProbeClients reports whether a shadow is too young to have seen the pods that call the port of a probe.
func (r *Run) awaitsProbeClients(ctx context.Context, plan *Plan, x api.NodeClosing, shadow *ActivePolicy) bool {
	if len(x.Probes) == 0 || x.OpenProbes != "" || accepts(r.Opts.Accept, RiskTraffic, x.Service) {
		return false
	}
	missed := r.observe(ctx, map[string]time.Time{x.Service: shadow.Applied})[x.Service].Missed
	left := time.Until(shadow.Applied.Add(watchProbes + missed))
	if left <= 0 {
		return false
	}
	name := r.Facts.Words.Name(x.Service)
	plan.Waitf("", "%s waits %s for pods on the host network that call the ports of its probes; to accept the risk: %s",
		name, left.Round(time.Second), r.Accepting(RiskTraffic, x.Service))
	return true
}

// closingNodes returns the step that makes the edits of some services, and deletes their shadows.
func (r *Run) closingNodes(ctx context.Context, now *Facts, list []api.NodeClosing, edits []api.PolicyText) *Step {
	step := &Step{Action: CloseNode, State: Planned, Risks: []string{
		"a call from the " + r.Facts.Words.Node() + " that was not seen yet will be blocked, such as that of a backup or an administrator",
	}}
	var c Change
	for _, x := range list {
		// Services with the same labels, such as one and its former name, share their policies and their shadow.
		for _, e := range edits {
			if d := Edited(e); slices.Contains(x.Policies, e.PolicyName) && !c.edits(d) {
				c.Docs = append(c.Docs, d)
			}
		}
		r.describeClosing(step, x)
		shadow := now.nodeShadow(x.Service)
		if slices.Contains(step.Shadows, shadow.storedName()) {
			continue
		}
		step.Shadows = append(step.Shadows, shadow.storedName())
		if r.Opts.Out != "" && r.Owners.Editable(ctx, shadow.Key()) {
			c.Docs = append(c.Docs, Edited(api.PolicyText{PolicyName: api.PolicyName(shadow.Key()), Before: shadow.YAML}))
		}
	}
	step.SetChange(c)
	return step
}

// describeClosing adds a service to a step, with the calls of its node that stay possible.
func (r *Run) describeClosing(step *Step, x api.NodeClosing) {
	step.Services = append(step.Services, x.Service)
	words := r.Facts.Words
	name := words.Name(x.Service)
	for _, c := range x.Kept {
		line := fmt.Sprintf("%s → %s %s/%d was observed, and gets a rule", words.Node(), name, c.Protocol, c.Port)
		if c.Client == permit.AllNodes {
			line += " for all nodes, because the pod can move away from its client"
		}
		step.Scope = append(step.Scope, line)
	}
	if step.Action == TryNode { // it does not advise "deny", which is refused until the shadow is stored
		for _, c := range x.Undecided {
			step.Risks = append(step.Risks, r.risk(Sayf("%s → %s %s/%d was not learned, so the next run waits until you allow or deny it; to allow it: %s",
				words.Node(), name, c.Protocol, c.Port, r.allow(edgeOf(c)).unlisted())))
		}
	}

	var probes []string
	for _, port := range x.Probes {
		probes = append(probes, flow.PortName(identity.TCP, port))
	}
	if len(probes) > 0 {
		step.Scope = append(step.Scope, fmt.Sprintf("the kubelet, and any other process of the node, may still call the probed ports of %s: %s", name, List(probes)))
	}
	if len(probes) > 0 && x.OpenProbes != "" {
		step.Risks = append(step.Risks, fmt.Sprintf("pods on the host network can reach those ports of %s too: %s", name, quote.Text(x.OpenProbes)))
	}
}
