package rollout

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The annotations of a shadow that tries a narrower policy. They are all that a later run knows about the trial.
const (
	narrowsAnnotation = "bulkhead.dev/narrows"    // the version of the active policy that the shadow was made from
	removesAnnotation = "bulkhead.dev/removes"    // the active policy is to be deleted
	groupAnnotation   = "bulkhead.dev/tried-with" // the number of shadows that were applied together, and their digest
)

// narrows returns the value of narrowsAnnotation.
func (p ActivePolicy) narrows() string {
	if p.parsed == nil || !p.Shadow() {
		return ""
	}
	return p.parsed.Annotations[narrowsAnnotation]
}

// versionOf returns a digest of the spec in a text, which may be empty.
func versionOf(text string) string {
	var spec []byte
	if p := ParseOne(text); p != nil {
		spec, _ = policy.MarshalShort(policy.Policy{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name, Spec: p.Spec}) // it is valid
	}
	return fmt.Sprintf("sha256-%.8x", sha256.Sum256(spec))
}

// shadow returns the policy that tries a draft. It has no metadata of other tools, which would take it for their object.
func (d *draft) shadow(group string) (Document, error) {
	p := *d.policy
	p.Labels = nil
	p.Annotations = labels.Merge(p.Annotations, labels.Set{narrowsAnnotation: versionOf(d.before), groupAnnotation: group})
	maps.DeleteFunc(p.Annotations, func(key, _ string) bool { return !strings.HasPrefix(key, "bulkhead.dev/") })
	if d.remove {
		p.Annotations[removesAnnotation] = "true"
	}
	text, err := policytext.Rewrite(d.text, p)
	return Document{Key: p.Key(), Text: text, Generated: text}, err
}

// groupOf returns the value of groupAnnotation for the edits in one namespace.
func groupOf(edits []api.PolicyText, namespace string) string {
	var own []api.PolicyText
	for _, e := range edits {
		if e.Namespace == namespace {
			own = append(own, e)
		}
	}
	return fmt.Sprintf("%d/%.8x", len(own), sha256.Sum256(fmt.Append(nil, own)))
}

// isComplete reports whether no shadow of a trial is gone. On a host, applying a policy deletes its shadow.
func isComplete(shadows []ActivePolicy) bool {
	sizes := map[string]int{}
	for _, p := range shadows {
		sizes[p.parsed.Annotations[groupAnnotation]]++
	}
	for group, size := range sizes {
		if !strings.HasPrefix(group, fmt.Sprint(size, "/")) {
			return false
		}
	}
	return true
}

// narrowingShadows returns the shadows that try narrower policies for the run's services, by namespace. Those of one
// namespace depend on each other, so they are promoted together.
func (r *Run) narrowingShadows() map[string][]ActivePolicy {
	out := map[string][]ActivePolicy{}
	for _, p := range r.Facts.Policies {
		if p.narrows() != "" {
			out[p.Namespace] = append(out[p.Namespace], p)
		}
	}
	concernsRun := func(p ActivePolicy) bool { return slices.ContainsFunc(p.Selects, r.Opts.Selects) }
	maps.DeleteFunc(out, func(_ string, list []ActivePolicy) bool { return !slices.ContainsFunc(list, concernsRun) })
	return out
}

// contradicts reports whether a shadow tries another choice for a question than the given answer.
func (r *Run) contradicts(shadow ActivePolicy, w *wideness, answer string) bool {
	if answer == "" {
		return false
	}
	if answer != exposure.Keep {
		removes := shadow.parsed.Annotations[removesAnnotation] != ""
		return w.ID == exposure.PolicyQuestion(shadow.Key()) && removes != (answer == removeChoice)
	}

	// A policy also has a shadow if it only receives the replacements for the rules of another.
	asked := slices.ContainsFunc(w.policies, func(x api.PolicyExcess) bool { return policy.Key(x.PolicyName) == shadow.Key() })
	return slices.ContainsFunc(directions, func(d policy.Direction) bool {
		isolates := slices.Contains(w.open, d) && shadow.parsed.Isolates(d) && slices.Contains(shadow.Selects, w.Service)
		loses := asked && len(policytext.Minus(r.Facts.active(shadow.Key()).parsed.Rules(d), shadow.parsed.Rules(d))) > 0
		return isolates || loses
	})
}

// planNarrowed adds a step for each namespace that makes its narrower policies active.
func (r *Run) planNarrowed(ctx context.Context, busy map[string]bool) error {
	trials := r.narrowingShadows()
	for _, namespace := range slices.Sorted(maps.Keys(trials)) {
		n := r.newNarrowing(ctx, Narrow)
		for _, shadow := range trials[namespace] {
			n.step.Services = ordered.Union(n.step.Services, shadow.Selects)
			n.step.Shadows = append(n.step.Shadows, api.PolicyName{Kind: shadow.Kind, Namespace: namespace, Name: shadow.Name})
		}

		switch {
		case slices.ContainsFunc(n.step.Services, func(service string) bool { return !r.Opts.Selects(service) }):
			r.Notef("narrower policies are being tried for further services; to continue: %s", command.Protect().In(namespace))
		case r.retracted[namespace]:
			r.Notef("your answer differs from the one that is being tried in %s; "+
				"once its shadows are deleted, the next run applies it and asks the other questions again", namespace)
			r.Undecided = true
			n.discard()
		case slices.ContainsFunc(n.step.Services, func(service string) bool { return busy[service] }):
			r.Undecided = true
		case !isComplete(trials[namespace]):
			n.abandon("a policy of " + namespace)
		default:
			if err := n.promote(ctx, trials[namespace]); err != nil {
				return err
			}
		}
	}
	return nil
}

// promote plans the edits that give the active policies the rules of their shadows, and the accepted connections.
func (n *narrowing) promote(ctx context.Context, shadows []ActivePolicy) error {
	for _, shadow := range shadows {
		active := cmp.Or(n.Facts.active(shadow.Key()), &ActivePolicy{})
		removes := shadow.parsed.Annotations[removesAnnotation] != ""
		switch {
		case versionOf(active.YAML) == shadow.narrows():
			if err := n.adopt(shadow, active.YAML, removes); err != nil {
				return err
			}
		case active.parsed == nil && removes, active.parsed != nil && policytext.SameRules(active.parsed, shadow.parsed):
			// The owner of the policy has made the change.
		default:
			n.abandon(shadow.Key().String())
			return nil
		}
	}

	for _, service := range n.step.Services {
		accepted, _, err := n.accepted(ctx, service)
		for _, d := range directions {
			if err == nil && accepted != nil && len(accepted.Rules(d)) > 0 {
				err = n.add(service, d, accepted.Rules(d), accepted)
			}
		}
		if err != nil {
			return err
		}
	}

	edits, err := n.drafts.edits()
	if err != nil || len(edits) == 0 {
		n.discard()
		return err
	}
	return n.finish(ctx, edits)
}

// adopt drafts an active policy, which may not exist yet, with the rules of its shadow.
func (n *narrowing) adopt(shadow ActivePolicy, active string, removes bool) error {
	tried, err := policytext.Parse(shadow.YAML)
	if err != nil {
		return err
	}
	key := shadow.Key()
	if active == "" {
		n.drafts[key] = &draft{policy: &policy.Policy{Kind: key.Kind, Namespace: key.Namespace, Name: key.Name}}
		if shadow.exclusive() {
			n.added[shadow.Selects[0]] = n.drafts[key]
		}
	}
	d, err := n.drafts.open(key, active)
	if err != nil {
		return err
	}

	for _, dir := range directions {
		for _, rule := range policytext.Minus(d.policy.Rules(dir), tried.Rules(dir)) {
			for _, x := range reasons.Split(dir, rule) {
				n.step.Removes = append(n.step.Removes, fmt.Sprintf("%s (%s)", exposure.Describe(List(shadow.Selects), x), key))
			}
		}
	}
	if shadow.wide && !removes {
		n.step.Risks = append(n.step.Risks, key.String()+" still isolates future pods, which lose these permissions too")
	}

	d.remove = removes
	d.policy.Spec = tried.Spec
	d.record(proposal.Recorded(tried))
	reasons.Of(tried).Annotate(d.policy)
	return nil
}

// abandon ends a trial whose result no longer applies.
func (n *narrowing) abandon(changed string) {
	n.Notef("%s has changed since a narrower version was tried; if it is still wide, the next run asks again", changed)
	n.Undecided = true
	n.discard()
}

// discard adds the step that only deletes the shadows.
func (n *narrowing) discard() {
	if n.Opts.Out == "" {
		c := Change{Deletes: n.step.Shadows, Shadow: true}
		n.Report.Steps = append(n.Report.Steps, &Step{Action: Discard, State: Planned, Services: n.step.Services, Change: c})
	}
}

// finish adds the step that makes the edits, unless a service is not ready or a connection needs a decision.
func (n *narrowing) finish(ctx context.Context, edits []api.PolicyText) error {
	step := n.step
	step.Action = Narrow
	step.SetChange(changeOf(edits))
	p, err := n.Preview(ctx, step.Change.Request())
	if api.HasCode(err, api.Conflict) { // a file of the daemon defines one of the policies
		remedy := "to try the narrower policies as shadows, omit --out"
		if len(step.Shadows) > 0 {
			remedy = "check what the shadows would deny, then copy their rules by hand, the added ones first; " +
				"see: bulkhead policy get -n " + quote.Shell(step.Shadows[0].Namespace) + " -o yaml"
		}
		n.Notef("%v; %s", err, remedy)
		n.Undecided = true
		return nil
	}
	if err != nil {
		return err
	}

	// A call that the edits deny needs a decision in every mode.
	for _, row := range p.Denies {
		if !row.Already && !n.decidedAgainst(ctx, row.Edge) {
			p.Breaks = append(p.Breaks, row)
		}
	}
	waiting := false
	for _, s := range n.Report.Services {
		if !slices.Contains(step.Services, s.Name) {
			continue
		}
		// Other steps of the service are planned already, and these blockers do not hold them back.
		gate := Service{Name: s.Name}
		for _, b := range n.blockers(s.Name, p) {
			gate.Block(n.Opts.Accept, b)
		}
		s.Accepted = append(s.Accepted, gate.Accepted...)
		s.Narrowing = gate.Blockers
		waiting = waiting || len(gate.Blockers) > 0
	}
	if waiting || n.endangersOtherEngine() {
		n.Undecided = true
		return nil
	}

	if effect, err := n.checkNarrowing(ctx, edits); effect == nil {
		n.Undecided = true
		return err
	}

	step.Breaks = p.Breaks
	if p.Effect != nil {
		step.Effect = *p.Effect
	}
	step.Risks = append(step.Risks, n.risks(p, Promote)...)
	for _, end := range p.Opened {
		step.Risks = append(step.Risks, "no policy would isolate the "+end)
	}
	n.Report.Steps = append(n.Report.Steps, step)
	return nil
}

// blockers returns the reasons why the policies of a service cannot be narrowed yet.
func (n *narrowing) blockers(service string, p api.Preview) (out []Blocker) {
	for _, row := range p.Breaks {
		ofStep := slices.ContainsFunc(n.step.Services, func(other string) bool { return touches(row.Edge, other) })
		if touches(row.Edge, service) || !ofStep {
			reason := EdgeText(row.Edge) + " needs a decision: only the wider rules allow it"
			out = append(out, Blocker{Risk: RiskBreaks, Reason: reason, Commands: n.shadowRemedies(row.Edge), Edge: row.Edge})
		}
	}
	if len(p.Incomplete) > 0 {
		out = append(out, Blocker{Risk: RiskIncomplete, Reason: "the preview is incomplete: " + strings.Join(p.Incomplete, "; ")})
	}
	if n.Facts.Team {
		return out
	}
	m := api.ServiceMode{Service: service}
	if i := slices.IndexFunc(n.Facts.Modes, func(m api.ServiceMode) bool { return m.Service == service }); i >= 0 {
		m = n.Facts.Modes[i]
	}
	return append(out, n.Facts.unready(m, n.Opts)...)
}

// endangersOtherEngine reports whether another engine would see a NetworkPolicy lose its rules. It would then deny the
// calls that native policies and the built-in rule for DNS allow.
func (n *narrowing) endangersOtherEngine() bool {
	if !slices.ContainsFunc(n.step.Change.Docs, func(d Document) bool { return d.Key.Kind == policy.KindNetworkPolicy }) {
		return false
	}
	for _, engine := range n.Facts.engines {
		if !engine.Assumed {
			n.Notef("the NetworkPolicies are not narrowed, because %s enforces them without Bulkhead's policies; %s",
				engine.Name, apirow.OtherEngineRemedy(engine))
			return true
		}
	}
	if n.Opts.Kubernetes {
		n.step.Risks = append(n.step.Risks, "another engine that enforces NetworkPolicies would not see Bulkhead's policies, and deny their calls")
	}
	return false
}
