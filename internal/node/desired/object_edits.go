package desired

import (
	"maps"
	"slices"
	"sync"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ObjectEdits describes a plan from [State.Mirror], with what is needed to undo it.
func (p *Plan) ObjectEdits() (policies []api.PolicyEdit, modes []api.ModeEdit) {
	index := map[policy.Key]int{} // an object that becomes a shadow has two entries in Diff
	for _, x := range p.Diff {
		i, seen := index[x.Key]
		if !seen {
			i, index[x.Key] = len(policies), len(policies)
			policies = append(policies, api.PolicyEdit{PolicyName: api.PolicyName{Kind: x.Kind, Namespace: x.Namespace, Name: x.Name}, Removed: true})
		}
		if x.Before != nil {
			policies[i].Before = x.Before.Text
		}
		policies[i].Removed = policies[i].Removed && x.After == nil
	}
	for _, namespace := range p.Relabeled {
		before, after := p.ModesBefore.Labels[namespace], p.Modes.Labels[namespace]
		services := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
		slices.Sort(services)
		for _, service := range slices.Compact(services) {
			if from, to := labelValue(before, service), labelValue(after, service); from != to {
				modes = append(modes, api.ModeEdit{ModeLabel: api.ModeLabel{Namespace: namespace, Service: service, Mode: to}, Before: from})
			}
		}
	}
	return policies, modes
}

func labelValue(modes map[string]policy.Mode, service string) string {
	if mode, set := modes[service]; set {
		return mode.String()
	}
	return ""
}

// handOver activates the API objects that the removed policies of other sources have overridden. Doing so in the same
// plan leaves no moment in which neither applies.
func (p *Plan) handOver() {
	if p.overridden == nil || p.Cause == store.SourceKubernetes {
		return
	}
	overridden := sync.OnceValue(p.overridden)
	for s, old := range p.Before.ByRef {
		if old.From == store.SourceKubernetes {
			continue
		}
		if _, wanted := p.Wanted[s]; wanted {
			continue
		}
		if f, ok := overridden()[s]; ok {
			p.Wanted[s] = Policy{Policy: f, From: store.SourceKubernetes, Applied: p.At}
		}
	}
}

// localChange returns the change as the node's history has it, where a handover to an API object is a removal.
func localChange(x state.PolicyChange) state.PolicyChange {
	if x.Before != nil && x.Before.From != store.SourceKubernetes && x.After != nil && x.After.From == store.SourceKubernetes {
		x.After = nil
	}
	return x
}
