package dataplane

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// errLimit indicates that a workload needs more entries than maxEntries.
var errLimit = errors.New("bound reached")

// entriesOf returns the number of (peer, protocol, port) entries of both sides.
func entriesOf(s policy.Sides) int {
	return s.Egress.Entries.Len() + s.Egress.Denied.Len() + s.Ingress.Entries.Len() + s.Ingress.Denied.Len()
}

// applyLimit keeps a workload from holding more than it may. A change beyond that is refused whole: what is
// active stays, but for what the node and the resolvers need, which is placed first. Where nothing is
// active that is all: the workload is isolated as policy says, can ask for names and be probed.
// Nodes' own traffic, the cluster's gossip among it, passes no workload's rules.
func (w *Workload) applyLimit(spec firewall.Spec, held activeRules) (firewall.Spec, error) {
	n, most := entriesOf(spec.Sides), w.dp.cfg.MaxEntries
	if spec.Mode == policy.Learn || n <= most {
		return spec, nil
	}
	err := fmt.Errorf("%w: %s: %d entries, bound %d (maxEntries); the change was refused whole", errLimit, w, n, most)
	base := policy.Sides{}
	if held.Valid && held.Spec.Mode == spec.Mode && entriesOf(held.Spec.Sides) <= most {
		base = held.Spec.Sides
	} else {
		base.Egress.Isolated, base.Ingress.Isolated = spec.Sides.Egress.Judged(), spec.Sides.Ingress.Judged()
	}
	spec.Sides = policy.Sides{Egress: withEssentials(base.Egress, spec.Sides.Egress), Ingress: withEssentials(base.Ingress, spec.Sides.Ingress)}
	return spec, err
}

// withEssentials is an active side with the built-in entries of the one that is wanted.
func withEssentials(held, wanted policy.Side) policy.Side {
	if !held.Isolated {
		return held
	}
	builtIn := func(e policy.Entry) bool { return strings.HasPrefix(e.Rule, "built-in ") }
	entries := slices.DeleteFunc(held.Entries.Slice(), builtIn)
	for e := range wanted.Entries.All() {
		if builtIn(e) && !slices.ContainsFunc(entries, func(o policy.Entry) bool { return o.Peer == e.Peer && o.Protocol == e.Protocol && o.Port == e.Port }) {
			entries = append(entries, e)
		}
	}
	held.Entries = policy.ListOf(entries...)
	return held
}

// reportLimit alerts once for each time that the bound is reached, and shows it until it is not any more.
func (w *Workload) reportLimit(g *nsHandle, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	w.dp.health.Warn("bound "+w.id, text)
	if err != nil && !g.beyond {
		now := w.dp.now()
		w.dp.alerts.Send(alert.Alert{Kind: alert.Bound, Severity: alert.High, Time: now, First: now, Last: now, Count: 1, Node: w.dp.cfg.Node,
			Client: alert.Party{Service: "node"}, Server: alert.Party{Workload: w.String()}, Reason: text, Verdict: policy.Deny,
			Advice: "write blocks in the place of single peers, split the service, or raise maxEntries in bulkheadd's configuration"})
	}
	g.beyond = err != nil
}
