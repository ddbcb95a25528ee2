package flow

import (
	"slices"
	"time"
)

// maxTargets limits the remembered SVCB and HTTPS targets.
const maxTargets = 256

// AnswerTarget is the target of an SVCB or HTTPS record for the queried name or one of its aliases (RFC 9460, 2.4 and
// 2.5). Clients resolve it in a separate query.
type AnswerTarget struct {
	Name  string
	Owner int // index in Answer.Names of the name that owns the record
	TTL   time.Duration
}

// nameTarget lists the names that match a pattern and point to one SVCB or HTTPS target.
type nameTarget struct {
	from    []string
	until   time.Time
	learned uint64 // the value of Names.clock when the target was learned
}

// learnTargetsLocked remembers the targets of names that match a pattern. As with an alias, the
// addresses of a target count for those names. referrers lists the names that have the queried name
// as their target.
func (n *Names) learnTargetsLocked(a *Answer, referrers []string, now time.Time) {
	for _, t := range a.Targets {
		from := slices.Clone(referrers)
		for _, name := range a.Names[:t.Owner+1] {
			if n.patternLocked(name) != "" && !slices.Contains(from, name) {
				from = append(from, name)
			}
		}
		if len(from) == 0 || len(from) > maxAliases {
			continue
		}
		if _, known := n.targets[t.Name]; !known && len(n.targets) >= maxTargets {
			delete(n.targets, n.oldestTargetLocked())
		}
		if n.targets == nil {
			n.targets = map[string]nameTarget{}
		}
		old := n.targets[t.Name]
		if now.Before(old.until) {
			for _, name := range old.from { // several services may share one host
				if !slices.Contains(from, name) && len(from) < maxAliases {
					from = append(from, name)
				}
			}
		}
		n.targets[t.Name] = nameTarget{from: from, until: now.Add(clampTTL(t.TTL)), learned: n.clock}
	}
}

func (n *Names) oldestTargetLocked() (oldest string) {
	earliest := n.clock + 1
	for name, t := range n.targets {
		if t.learned < earliest {
			oldest, earliest = name, t.learned
		}
	}
	return oldest
}

// referrersLocked returns the names that match a pattern and have name as their SVCB or HTTPS
// target.
func (n *Names) referrersLocked(name string, now time.Time) []string {
	if t := n.targets[name]; now.Before(t.until) {
		return t.from
	}
	return nil
}
