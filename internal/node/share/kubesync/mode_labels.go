package kubesync

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// The modes of Namespaces share the queue of the policies. A new pod therefore waits for them too, and a label and a
// policy that arrive together become active together.

// queueNamespaces queues all Namespaces of a list, and the deletion of the labeled ones that it lacks.
func (k *API) queueNamespaces(all []*live.Object) {
	changed := map[string]*live.Object{}
	for _, name := range append(k.desired.Snapshot().Modes.LabeledNamespaces(), k.namesOf(live.Namespaces)...) {
		changed[objectKey(live.Namespaces, "", name)] = nil
	}
	for _, o := range all {
		changed[objectKey(live.Namespaces, "", o.Name)] = o
	}
	k.enqueue(changed)
}

// followQuarantines applies the quarantines of the Namespaces among some objects. They do not wait in the queue.
func (k *API) followQuarantines(changed map[string]*live.Object) {
	for key, o := range changed {
		if name, isNamespace := strings.CutPrefix(key, string(live.Namespaces)+"/"); isNamespace {
			k.desired.SetNamespaceQuarantines(name, cmp.Or(o, &live.Object{}).Quarantines)
		}
	}
}

// planNamespace writes the modes of a Namespace into a plan. o is nil if it was deleted.
func (k *API) planNamespace(p *desired.Plan, name string, o *live.Object) {
	var values map[string]string
	if o != nil {
		values = o.Modes
	}
	err := p.SetLabels(name, values, k.desired.PlanOptions())
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.invalidModes, name)
	if err != nil {
		k.invalidModes[name] = err.Error()
	}
}

// ModeWarnings lists the invalid mode labels and annotations.
func (k *API) ModeWarnings() []string {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	out := slices.Sorted(maps.Values(k.invalidModes))
	return out[:min(len(out), desired.MaxReported)]
}
