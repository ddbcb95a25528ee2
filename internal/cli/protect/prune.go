package protect

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/policyedit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// pruneStep removes the permissions of the run's services that name only namespaces that do not exist. Whoever creates
// such a namespace again would get them.
func (r *run) pruneStep(ctx context.Context, active []activePolicy) (*Step, string, error) {
	lookedUp := map[string]bool{}
	var missing []string
	// exists asks the cluster once for each namespace, and collects the missing ones.
	exists := func(namespace string) bool {
		if !lookedUp[namespace] {
			lookedUp[namespace] = true
			err := r.env.Kube.Get(ctx, "/api/v1/namespaces/"+url.PathEscape(namespace), &corev1.Namespace{})
			if api.HasCode(err, api.NotFound) { // a namespace that the user may not read counts as present
				missing = append(missing, namespace)
			}
		}
		return !slices.Contains(missing, namespace)
	}
	var c change
	for _, p := range active {
		concerned := p.Namespace != "" && (p.Namespace == r.opts.Namespace || slices.ContainsFunc(p.Selects, r.opts.Selects))
		if !concerned || p.shadow() || p.Source != state.SourceKubernetes {
			continue
		}
		d, err := pruned(p, exists)
		if err != nil {
			r.notef("%s names a namespace that does not exist: %v", p.key(), err)
		} else if len(d.removes) > 0 {
			c.docs = append(c.docs, d)
		}
	}
	if len(c.docs) == 0 {
		return nil, "", nil
	}
	step := &Step{Action: Prune, State: Planned, Risks: []string{"a namespace that you have yet to create loses its rules too"}}
	step.setChange(c)
	slices.Sort(missing)
	return step, "rules name namespaces that do not exist: " + list(missing), nil
}

// pruned returns a policy without its permissions for missing namespaces.
func pruned(p activePolicy, exists func(namespace string) bool) (d document, err error) {
	d = document{key: p.key(), revision: &policyedit.Revision{Key: p.key()}}
	parsed, _ := policy.Parse("policy", []byte(p.YAML)) // an unreadable policy is left alone
	for i := range parsed {
		for _, x := range policyedit.Permissions(&parsed[i]) {
			names := namespacesOf(x.Peer)
			if len(names) == 0 || slices.ContainsFunc(names, exists) {
				continue
			}
			d.revision.Remove = append(d.revision.Remove, x)
			text := fmt.Sprintf("%s of %s with the namespace %s", x.Direction, d.key, list(names))
			if !slices.Contains(d.removes, text) {
				d.removes = append(d.removes, text)
			}
		}
	}
	if len(d.removes) > 0 {
		d.text, err = d.revision.Apply(p.YAML)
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
