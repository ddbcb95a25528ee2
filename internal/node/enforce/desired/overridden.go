package desired

import (
	"sync"

	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
)

// activateOverridden activates the API objects that the removed policies of other sources have overridden. Doing so in the same
// plan leaves no moment in which neither applies.
func (p *Plan) activateOverridden() {
	if p.overridden == nil || p.Cause == store.SourceKubernetes {
		return
	}
	overridden := sync.OnceValue(p.overridden)
	for ref, old := range p.Before.ByRef {
		if old.From == store.SourceKubernetes {
			continue
		}
		if _, wanted := p.Wanted[ref]; wanted {
			continue
		}
		if object, ok := overridden()[ref]; ok {
			p.Wanted[ref] = Policy{Policy: object, From: store.SourceKubernetes, Applied: p.At}
		}
	}
}

// localChange returns the change as the node's policy history has it, where the activation of an API object is a removal.
func localChange(x state.PolicyChange) state.PolicyChange {
	wasLocal := x.Before != nil && x.Before.From != store.SourceKubernetes
	isObject := x.After != nil && x.After.From == store.SourceKubernetes
	if wasLocal && isObject {
		x.After = nil
	}
	return x
}
