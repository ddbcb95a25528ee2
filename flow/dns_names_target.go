package flow

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// maxTargets bounds the names that a Names knows as targets of others.
const maxTargets = 256

// AnswerTarget is the name at which a service of the asked name, or of what it is an alias of, is found, as
// SVCB and HTTPS records say (RFC 9460, 2.4 and 2.5). Clients ask for its addresses apart.
type AnswerTarget struct {
	Name  string
	Owner int // the name is a target of Names[Owner]
	TTL   time.Duration
}

// nameTarget says which names of policy lead to a target, and until when.
type nameTarget struct {
	from    []string
	until   time.Time
	learned uint64 // Names.clock
}

// learnTargetsLocked remembers the targets of names that policy speaks of: their addresses are those names',
// as behind an alias. leading are names that lead to the asked one.
func (n *Names) learnTargetsLocked(a *Answer, leading []string, now time.Time) {
	for _, t := range a.Targets {
		from := slices.Clone(leading)
		for _, name := range a.Names[:t.Owner+1] {
			if n.patternLocked(name) != "" && !slices.Contains(from, name) {
				from = append(from, name)
			}
		}
		if len(from) == 0 || len(from) > answerChain {
			continue
		}
		if _, known := n.targets[t.Name]; !known && len(n.targets) >= maxTargets {
			delete(n.targets, slices.MinFunc(slices.Collect(maps.Keys(n.targets)), func(a, b string) int {
				return cmp.Compare(n.targets[a].learned, n.targets[b].learned)
			}))
		}
		if n.targets == nil {
			n.targets = map[string]nameTarget{}
		}
		old := n.targets[t.Name]
		if now.Before(old.until) {
			for _, name := range old.from { // several services may be at one host
				if !slices.Contains(from, name) && len(from) < answerChain {
					from = append(from, name)
				}
			}
		}
		n.targets[t.Name] = nameTarget{from, now.Add(clampTTL(t.TTL)), n.clock}
	}
}

// leadingLocked are the names of policy that lead to a name by a record of a service.
func (n *Names) leadingLocked(name string, now time.Time) []string {
	if t := n.targets[name]; now.Before(t.until) {
		return t.from
	}
	return nil
}
