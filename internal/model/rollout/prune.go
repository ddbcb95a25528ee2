package rollout

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// pruning is the edits that remove permissions which nothing needs.
type pruning struct {
	*Run
	drafts  drafts
	step    *Step
	causes  []string
	missing map[string]bool // for each namespace that was looked up, whether it does not exist
}

// PruneStep returns the step that removes the permissions of the run's services that were refused, are unused or name
// only missing namespaces, and the policies that this leaves pointless. summary says why. The step is nil if there are none.
func (r *Run) PruneStep(
	ctx context.Context, active []ActivePolicy, isMissing func(namespace string) bool,
) (_ *Step, summary string, err error) {
	n := pruning{Run: r, drafts: drafts{}, step: &Step{Action: Prune, State: Planned}, missing: map[string]bool{}}
	measured := map[policy.Key]api.PolicyExcess{}
	for _, x := range r.exposure.Policies {
		measured[policy.Key(x.PolicyName)] = x
	}

	for _, p := range active {
		if !r.mayPrune(p) {
			continue
		}
		if err := n.removeExcess(measured[p.Key()]); err != nil {
			return nil, "", err
		}
		if err := n.removeMissing(p, isMissing); err != nil {
			return nil, "", err
		}
		if err := n.removePointless(p, active); err != nil {
			return nil, "", err
		}
	}
	if r.Opts.Only == Prune {
		n.noteUnchecked()
	}

	edits, err := n.drafts.edits()
	if err != nil || len(edits) == 0 {
		return nil, "", err
	}
	effect, err := r.checkNarrowing(ctx, edits)
	if effect == nil {
		r.Undecided = r.Undecided || r.Opts.Only == Prune
		return nil, "", err
	}
	n.step.Effect = *effect

	maps.DeleteFunc(n.missing, func(_ string, missing bool) bool { return !missing })
	if len(n.missing) > 0 {
		n.causes = append(n.causes, "rules name namespaces that do not exist: "+List(slices.Sorted(maps.Keys(n.missing))))
		n.step.Risks = append(n.step.Risks, "a namespace that you have yet to create loses its rules too")
	}
	n.step.Risks = ordered.Union(n.step.Risks)
	n.step.SetChange(changeOf(edits))
	return n.step, quote.Text(count.List(ordered.Union(n.causes), 4)), nil
}

// PruneCommand returns the command that plans the same step as [Run.PruneStep].
func (r *Run) PruneCommand() command.Command {
	c := r.Opts.Scope.Flag("--prune")
	if r.Opts.Idle > 0 && r.Opts.Idle != exposure.DefaultIdle {
		c = c.Option("--idle", r.Opts.Idle.String())
	}
	return c.Out(r.Opts.Out)
}

// mayPrune reports whether a policy belongs to the run, and can be edited in the way that the run makes its changes.
func (r *Run) mayPrune(p ActivePolicy) bool {
	source := state.SourceAPI
	if r.Opts.Kubernetes {
		source = state.SourceKubernetes
	}
	inScope := p.Namespace == r.Opts.Namespace || (r.Opts.All && p.Namespace != systemNamespace) ||
		slices.ContainsFunc(p.Selects, r.Opts.Selects)
	return inScope && p.Namespace != "" && p.parsed != nil && !p.Shadow() && (p.Source == source || r.Opts.Out != "")
}

func (n *pruning) noteUnchecked() {
	if n.Facts.Team {
		n.Notef("unused rules were not checked, because that needs access to the daemons")
	}
	for _, gap := range n.exposure.Incomplete {
		n.Notef("unused rules were not checked: %s", quote.Text(gap))
	}
}

// removeExcess removes the refused and the unused parts of a policy.
func (n *pruning) removeExcess(x api.PolicyExcess) error {
	var parts []api.ExcessPart
	for _, part := range x.Parts {
		why := "refused"
		switch {
		case part.OnlyRefused:
			c := part.Refused[0]
			n.causes = append(n.causes, fmt.Sprintf("%s → %s %s is refused but still allowed", c.Client, c.Server, portOf(c.Protocol, c.Port)))
		case part.UnusedSince != nil:
			n.step.idleSince = ordered.Later(n.step.idleSince, *part.UnusedSince)
			why = "unused since " + part.UnusedSince.Local().Format(time.DateTime)
			n.causes = append(n.causes, "some rules are unused")
			n.step.Risks = append(n.step.Risks, fmt.Sprintf("a call that is made less often than every %v will be denied", n.Opts.Idle))
		default:
			continue
		}
		parts = append(parts, part)
		n.step.Removes = append(n.step.Removes, fmt.Sprintf("%s (%s): %s", part.Text, policy.Key(x.PolicyName), why))
	}
	if len(parts) == 0 {
		return nil
	}

	d, err := n.drafts.open(policy.Key(x.PolicyName), x.YAML)
	if err == nil {
		removeParts(d.policy, parts)
	}
	return err
}

// removeMissing removes the permissions that name only missing namespaces. Whoever creates one again would get them.
func (n *pruning) removeMissing(p ActivePolicy, isMissing func(namespace string) bool) error {
	exists := func(namespace string) bool {
		if _, known := n.missing[namespace]; !known {
			n.missing[namespace] = isMissing(namespace)
		}
		return !n.missing[namespace]
	}
	for _, dir := range directions {
		for _, part := range policytext.Parts(p.parsed.Rules(dir)...) {
			names := namespacesOf(reasons.Split(dir, part)[0].Peer)
			if part.Action != policy.ActionAllow || len(names) == 0 || slices.ContainsFunc(names, exists) {
				continue
			}
			d, err := n.drafts.open(p.Key(), p.YAML)
			if err != nil {
				return err
			}
			policytext.SetRules(d.policy, dir, policytext.Minus(d.policy.Rules(dir), []policy.Rule{part}))
			reasons.Of(d.policy).Annotate(d.policy)
			if text := fmt.Sprintf("%s of %s with the namespace %s", dir, p.Key(), List(names)); !slices.Contains(n.step.Removes, text) {
				n.step.Removes = append(n.step.Removes, text)
			}
		}
	}
	return nil
}

// removePointless deletes a policy without rules and settings, unless some pod would lose its isolation.
func (n *pruning) removePointless(p ActivePolicy, active []ActivePolicy) error {
	rest := *p.parsed
	d := n.drafts[p.Key()]
	if d != nil {
		rest = *d.policy
	}

	// A policy that always was empty is deliberate. So is the last one of a known service, which marks it as protected.
	replaces := func(other ActivePolicy) bool {
		edited := n.drafts[other.Key()]
		if other.Namespace != p.Namespace || other.Key() == p.Key() || other.Shadow() || other.parsed == nil || (edited != nil && edited.remove) {
			return false
		}
		samePods := other.Kind == p.Kind && reflect.DeepEqual(other.parsed.Spec.PodSelector, rest.Spec.PodSelector)
		allPods := other.wide && other.project == "" && len(p.Selects) == 0
		lacks := func(dir policy.Direction) bool { return rest.Isolates(dir) && !other.parsed.Isolates(dir) }
		return (samePods || allPods) && !slices.ContainsFunc(directions, lacks)
	}
	if d != nil && slices.ContainsFunc(active, replaces) {
		rest.Spec.PolicyTypes = nil
		rest.Spec.NoIsolation = true
	}
	if !policytext.Pointless(&rest) {
		return nil
	}

	d, err := n.drafts.open(p.Key(), p.YAML)
	if err == nil {
		d.remove = true
		n.causes = append(n.causes, "some policies have no effect")
		n.step.Removes = append(n.step.Removes, p.Key().String()+", which has no effect")
	}
	return err
}

// namespacesOf returns the namespaces to which a peer is limited by name, or nil if it is not.
func namespacesOf(p *policy.Peer) []string {
	switch {
	case p == nil:
		return nil
	case p.Service != nil && p.Service.Namespace != "":
		return []string{p.Service.Namespace}
	case p.NamespaceSelector != nil:
		if name := p.NamespaceSelector.MatchLabels[corev1.LabelMetadataName]; name != "" {
			return []string{name}
		}
		for _, e := range p.NamespaceSelector.MatchExpressions {
			if e.Key == corev1.LabelMetadataName && e.Operator == metav1.LabelSelectorOpIn {
				return e.Values
			}
		}
	}
	return nil
}
