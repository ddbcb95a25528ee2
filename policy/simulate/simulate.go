package simulate

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxPairs is the number of (client, server) pairs of an edge up to which all are evaluated.
const maxPairs = 64

// Edge is connections that were seen, folded to who and where to.
type Edge struct {
	Client, Server   string          // for people: services, "node", an address
	Clients, Servers []identity.Peer // who stands for each end: workloads that were seen there, or an address
	Protocol         identity.Protocol
	Port             uint16
	Names            []string // DNS names by which clients knew the server
	Count            uint64   // connections that got through, whatever policy said; 0: it was only ever denied
	Denied           uint64
	First, Last      time.Time

	// Via and ViaPort are the Service address that the clients called, if they did. See [Edge.Through].
	Via     identity.Peer
	ViaPort uint16
}

// pairs yields the connections that represent the edge. Beyond maxPairs, every client and every server still
// appears in at least one.
func (e *Edge) pairs(yield func(policy.Connection) bool) {
	clients, servers := len(e.Clients), len(e.Servers)
	n, step := clients*servers, servers
	if n > maxPairs {
		n, step = max(clients, servers), 1
	}
	for i := range n {
		if !yield(policy.Connection{Client: e.Clients[i/step%clients], Server: e.Servers[i%servers], Protocol: e.Protocol, Port: e.Port, Names: e.Names}) {
			return
		}
	}
}

// World is one state of policies and modes.
type World struct {
	Set *policy.Set
	// Judge is what Set says of a connection: usually Set.Evaluate on a View.
	Judge func(policy.Connection) policy.Decision
	// Outcome is what happens to the packets, which modes decide too. Nil: what policy says.
	Outcome func(policy.Decision, policy.Connection) policy.Verdict
}

// Change is an edge whose verdict is another in the new world, or that its policies deny.
type Change struct {
	Edge
	Before policy.Verdict    // what the old world's policies say, whatever the modes
	Who    policy.Connection // the pair of workloads that decides: the strictest of those that were seen
	Side   policy.Direction  // which end's policy decides it
	Rule   string            // the rule that denies or allows; empty: the default does
	Reason string            // a sentence
}

// Use is how far what was seen needs a rule.
type Use struct {
	Policy      policy.Key
	Rule        string // "shop/cart ingress[0]"
	Source      string // of the policy: "shop.yaml:14"
	Action      policy.Action
	Inferred    bool   // see InferredMark
	Edges       int    // that it decides
	Connections uint64 // of them
}

// Report is what the new world makes of what was seen.
type Report struct {
	Breaks  []Change // seen, passes now, and is denied in the new world
	Denies  []Change // seen, and passes in the new world, too, but only by its modes: its policies deny it
	Opens   []Change // denied until now, allowed in the new world
	Allowed int      // edges that stay allowed
	Denied  int      // edges that stay denied
	Unknown []Edge   // nobody stands for one of their ends any more: not judged
	Rules   []Use    // every rule of the new set, in the order of the set
}

// Unused lists the rules that decide none of the edges, except inferred ones: these are meant for failovers and releases.
func (r *Report) Unused() []Use {
	var out []Use
	for _, u := range r.Rules {
		if u.Edges == 0 && !u.Inferred {
			out = append(out, u)
		}
	}
	return out
}

// fate is what a change of worlds does to an edge. Of its pairs of workloads the first in this order counts.
type fate uint8

const (
	breaks fate = iota
	denies
	opens
	denied
	allowed
)

// Compare judges edges in two worlds. from may be nil: then evidence is what they are compared with, an
// edge that was let through counting as allowed.
//
// An edge breaks when it got through once, is not denied now, and would be, for any two of its workloads.
// What only the modes of the new world let through is listed apart: it breaks once they enforce. The order
// of edges is kept.
func Compare(from *World, to World, edges []Edge) Report {
	var out Report
	uses := usesOf(to.Set)
	for i := range edges {
		e := &edges[i]
		if len(e.Clients) == 0 || len(e.Servers) == 0 {
			out.Unknown = append(out.Unknown, *e)
			continue
		}
		rules := map[string]bool{}
		f, c := compare(from, &to, e, rules)
		for rule := range rules {
			if u := uses.by[rule]; u != nil {
				u.Edges++
				u.Connections += e.Count
			}
		}
		switch f {
		case breaks:
			out.Breaks = append(out.Breaks, c)
		case denies:
			out.Denies = append(out.Denies, c)
		case opens:
			out.Opens = append(out.Opens, c)
		case denied:
			out.Denied++
		default:
			out.Allowed++
		}
	}
	out.Rules = uses.list()
	return out
}

// compare judges the pairs of workloads at an edge's ends, and notes the rules of the new world that had a
// part in it.
func compare(from, to *World, e *Edge, rules map[string]bool) (worst fate, out Change) {
	worst = allowed + 1
	for q := range e.pairs {
		will, was := to.judge(q), judged{}
		will.note(rules)
		switch {
		case from != nil:
			was = from.judge(q)
		case e.Count > 0: // the evidence
			was.Verdict, was.outcome = policy.Allow, policy.Allow
		}
		if f := fateOf(&was, &will, e.Count > 0); f < worst {
			worst, out = f, Change{Edge: *e, Who: q, Before: was.Verdict}
			out.Side, out.Rule, out.Reason = to.decider(&will, q)
			if f == breaks || f == denies {
				out.Reason += to.otherBackends(e, q)
			}
			if f == opens && will.Verdict == policy.Allow { // the end that denied it says why it does so no more
				switch e, i := was.Egress.Verdict, was.Ingress.Verdict; {
				case e != policy.Allow && i == policy.Allow:
					out.Side, out.Rule, out.Reason = policy.Egress, will.Egress.Rule, will.Egress.Reason
				case e == policy.Allow && i != policy.Allow:
					out.Side, out.Rule, out.Reason = policy.Ingress, will.Ingress.Rule, will.Ingress.Reason
				}
			}
			if _, _, reason := decider(was.Decision); f == opens && will.Verdict == policy.Deny {
				out.Reason = "the mode lets it pass; policy still denies it"
			} else if f == opens && reason != "" {
				out.Reason += "; denied until now: " + reason
			}
		}
	}
	return worst, out
}

func fateOf(was, will *judged, passed bool) fate {
	switch {
	case passed && was.outcome != policy.Deny && will.outcome == policy.Deny:
		return breaks
	case was.outcome == policy.Deny && will.outcome != policy.Deny:
		return opens
	case passed && will.outcome != policy.Deny && will.Verdict == policy.Deny:
		return denies
	case was.Verdict == policy.Deny && will.Verdict == policy.Allow:
		return opens
	case will.outcome == policy.Deny:
		return denied
	}
	return allowed
}

// judged is what a world makes of a connection.
type judged struct {
	policy.Decision                // whatever the modes
	outcome         policy.Verdict // of the packets
}

func (w *World) judge(q policy.Connection) judged {
	d := w.Judge(q)
	if w.Outcome == nil {
		return judged{d, d.Verdict}
	}
	return judged{d, w.Outcome(d, q)}
}

// decider is the side that drops the packets, where one does.
func (w *World) decider(j *judged, q policy.Connection) (policy.Direction, string, string) {
	d := j.Decision
	if j.outcome == policy.Deny && w.Outcome != nil {
		alone := d
		if alone.Ingress.Verdict = policy.Allow; w.Outcome(alone, q) != policy.Deny {
			d.Egress.Verdict = policy.Allow // the client's mode lets it pass
		}
	}
	return decider(d)
}

// decider is the side that denies, or, where both allow, the one with a rule for it.
func decider(d policy.Decision) (policy.Direction, string, string) {
	e, i := d.Egress, d.Ingress
	if e.Verdict != policy.Allow || i.Verdict == policy.Allow && i.Rule == "" && e.Rule != "" {
		return policy.Egress, e.Rule, e.Reason
	}
	return policy.Ingress, i.Rule, i.Reason
}

// note writes down the rules that decided a side, or passed it on.
func (j *judged) note(rules map[string]bool) {
	for _, s := range []policy.SideDecision{j.Egress, j.Ingress} {
		if s.Rule != "" {
			rules[s.Rule] = true
		}
		for _, x := range s.Steps {
			if x.Rule != "" && x.Outcome == "pass" {
				rules[x.Rule] = true
			}
		}
	}
}

// Strictest is what the world makes of an edge: the decision for that pair of its workloads which it treats
// worst, and what happens to the packets. False: nobody stands for one of its ends any more.
func (w *World) Strictest(e *Edge) (d policy.Decision, outcome policy.Verdict, ok bool) {
	for q := range e.pairs {
		j := w.judge(q)
		if !ok || j.outcome < outcome || j.outcome == outcome && j.Verdict < d.Verdict {
			d, outcome, ok = j.Decision, j.outcome, true
		}
	}
	return d, outcome, ok
}
