package policy

import (
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// ClosesNode returns the first policy that selects a workload and has allowNode: false, or nil. The workload's node is
// then an ordinary client, except that its own processes may call [identity.Workload.ProbePorts].
func (s *Set) ClosesNode(w *identity.Workload) *Policy {
	if !s.closes { // avoids a scan of the namespace's policies in every reconcile
		return nil
	}
	if c := closerAmong(s.selecting(w, Ingress)); c != nil {
		return c.Policy
	}
	return nil
}

func closerAmong(policies []*compiled) *compiled {
	for _, c := range policies {
		if c.Spec.NoNode {
			return c
		}
	}
	return nil
}

// isOwnNode reports whether the built-in rule for the node matches. The daemon's configuration can remove that rule.
func isOwnNode(q *query) bool {
	if q.dir != Ingress || q.view.NoNode {
		return false
	}
	return fromNode(q) || slices.Contains(q.view.ProxySources(q.subject), q.other.Addr)
}

// decideNode decides a connection from a closed node. The node is one client, which may do what any of its addresses may:
// routes choose the source address, and a process can choose another.
func (l *orderedRules) decideNode(q *query, least matchKind) (f found) {
	as := *q
	decided := false
	for _, a := range q.view.NodeOf(q.subject) {
		if a.IsLinkLocalUnicast() || f.allow { // every interface has a link-local address
			continue
		}
		as.other.Addr = a
		if next := l.decideByTiers(&as, least); next.allow || !decided {
			f, decided = next, true
		}
	}
	if !decided { // no address of the node is known
		f = l.decideByTiers(q, least)
	}

	if !f.allow && isProbe(q) {
		return found{allow: true, builtIn: BuiltInProbe}
	}
	return f
}

// isProbe reports whether a connection from the subject's node may be one of the kubelet.
func isProbe(q *query) bool {
	inContainer := q.other.InContainer || q.other.Workload != nil
	return !inContainer && q.protocol == identity.TCP && slices.Contains(q.subject.ProbePorts, q.port)
}

// explainClosedNode records why the built-in rule for the node does not apply.
func (s *side) explainClosedNode(q *query) {
	s.Steps = append(s.Steps, Step{
		Tier:    "built-in",
		Policy:  s.closer.String(),
		Source:  s.closer.Source,
		Outcome: "no match",
		Text:    fmt.Sprintf("%s has allowNode: false, so the %s is an ordinary client", s.closer, directory.WordsOf(q.view).Node()),
	})
}
