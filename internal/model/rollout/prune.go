package rollout

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// PruneStep removes the permissions of the run's services that name only namespaces that do not exist. Whoever creates
// such a namespace again would get them.
func (r *Run) PruneStep(active []ActivePolicy, isMissing func(namespace string) bool) (*Step, string) {
	lookedUp := map[string]bool{}
	var missing []string
	// exists asks the cluster once for each namespace, and collects the missing ones.
	exists := func(namespace string) bool {
		if !lookedUp[namespace] {
			lookedUp[namespace] = true
			if isMissing(namespace) {
				missing = append(missing, namespace)
			}
		}
		return !slices.Contains(missing, namespace)
	}
	var c Change
	for _, p := range active {
		concerned := p.Namespace != "" && (p.Namespace == r.Opts.Namespace || slices.ContainsFunc(p.Selects, r.Opts.Selects))
		if !concerned || p.Shadow() || p.Source != state.SourceKubernetes {
			continue
		}
		d, err := pruned(p, exists)
		if err != nil {
			r.Notef("%s names a namespace that does not exist: %v", p.Key(), err)
		} else if len(d.Removes) > 0 {
			c.Docs = append(c.Docs, d)
		}
	}
	if len(c.Docs) == 0 {
		return nil, ""
	}
	step := &Step{Action: Prune, State: Planned, Risks: []string{"a namespace that you have yet to create loses its rules too"}}
	step.SetChange(c)
	slices.Sort(missing)
	return step, "rules name namespaces that do not exist: " + List(missing)
}

// pruned returns a policy without its permissions for missing namespaces.
func pruned(p ActivePolicy, exists func(namespace string) bool) (d Document, err error) {
	d = Document{Key: p.Key()}
	revision := policyedit.Revision{Key: p.Key()}
	parsed, _ := policy.Parse("policy", []byte(p.YAML)) // an unreadable policy is left alone
	for i := range parsed {
		for _, x := range policyedit.Permissions(&parsed[i]) {
			names := namespacesOf(x.Peer)
			if len(names) == 0 || slices.ContainsFunc(names, exists) {
				continue
			}
			revision.Remove = append(revision.Remove, x)
			text := fmt.Sprintf("%s of %s with the namespace %s", x.Direction, d.Key, List(names))
			if !slices.Contains(d.Removes, text) {
				d.Removes = append(d.Removes, text)
			}
		}
	}
	if len(d.Removes) > 0 {
		d.Text, err = revision.Apply(p.YAML)
		d.Edit = &api.PolicyText{PolicyName: api.PolicyName(d.Key), Before: p.YAML, After: d.Text}
	}
	return d, err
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
