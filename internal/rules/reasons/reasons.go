// Package reasons stores why a policy has a permission that traffic alone does not explain.
//
// The reasons are an annotation, because comments do not survive the API server or Kustomize, older daemons reject a new
// field, and a NetworkPolicy has no room for one. Each line names a reason, a direction, ports and a peer:
//
//	inferred/members ingress TCP/5432,TCP/8008 pods app=db
//	wider/published ingress TCP/443 network:world
//
// A line describes permissions by their content, not by their position. It therefore stays right when rules are
// reordered, split or merged, and a peer or port that a user adds has no reason. The annotation changes no verdict.
package reasons

import (
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Annotation is the key of the annotation.
const Annotation = "bulkhead.dev/reasons"

// Declared is the name of the reason for a call that a manifest declares, and that may never have happened.
const Declared = "declared"

// UpstreamText explains the rule for an upstream of a DNS server.
const UpstreamText = "An upstream of this resolver. It stays allowed if the container's own resolvers change."

// Members is the name of the reason for the calls between the members of a stateful set.
const Members = "members"

// Reason is why a permission exists. The zero value stands for one that was observed or written by hand.
type Reason struct {
	Basis string // api.BasisInferred, api.BasisAccepted or api.BasisWider
	Name  string // one word, such as [Members]; may be empty
}

// IsDeclared reports whether a user has accepted the permission for a declared call.
func (r Reason) IsDeclared() bool { return r == Reason{api.BasisAccepted, Declared} }

// Standby reports whether the permission is meant for rare events such as failovers, so that it is not called unused.
func (r Reason) Standby() bool { return r.Basis == api.BasisInferred || r.Name == Declared }

// Table has the reasons of one policy. The zero value is empty.
type Table struct{ entries []entry }

// entry is the reason for one peer and one port.
type entry struct {
	reason    Reason
	direction string
	port      string
	peer      terms
}

// Of reads the reasons of a policy. It skips incomplete lines.
func Of(p *policy.Policy) Table {
	var t Table
	for line := range strings.Lines(p.Annotations[Annotation]) {
		words := strings.Fields(line)
		if len(words) < 4 {
			continue
		}
		basis, name, _ := strings.Cut(words[0], "/")
		for port := range strings.SplitSeq(words[2], ",") {
			t.entries = append(t.entries, entry{Reason{basis, name}, words[1], port, words[3:]})
		}
	}
	return t
}

// Permission returns the reason for one peer and one port of an Allow rule; nil stands for all peers or ports. A peer
// that lists several values of a label has a reason only if each of them has one.
func (t Table) Permission(d policy.Direction, peer *policy.Peer, port *policy.Port) Reason {
	var out Reason
	for _, one := range alternatives(peer) {
		r := t.find(Permission{d, one, port})
		if r == (Reason{}) {
			return r
		}
		if out == (Reason{}) || !r.Standby() {
			out = r
		}
	}
	return out
}

// Standby reports whether a rule has only permissions for rare events.
func (t Table) Standby(d policy.Direction, r policy.Rule) bool {
	if r.Action != policy.ActionAllow || len(t.entries) == 0 {
		return false
	}
	return !slices.ContainsFunc(Split(d, r), func(x Permission) bool { return !t.find(x).Standby() })
}

// find returns the reason for a permission. Among several, one for rare events prevails, because it prevents a removal.
func (t Table) find(x Permission) (out Reason) {
	if len(t.entries) == 0 {
		return out
	}
	peer := termsOf(x.Peer)
	port := portWord(x.Port)
	for _, e := range t.entries {
		if e.direction == x.Direction.String() && e.describes(peer, port) && !out.Standby() {
			out = e.reason
		}
	}
	return out
}

// describes reports whether a peer and a port are those of the entry, or an edit that narrows them: users shorten ranges,
// and Kustomize adds labels to the selectors of a NetworkPolicy. An entry for all pods or all ports does not describe
// single ones, which are usually observed rules beside it.
func (e entry) describes(peer terms, port string) bool {
	samePeer := slices.Equal(e.peer, peer) || (e.peer.hasPodLabel() && e.peer.covers(peer))
	return samePeer && (e.port == port || inRange(port, e.port))
}

// Add records the reason for all permissions of a rule. It ignores the zero reason.
func (t *Table) Add(d policy.Direction, r policy.Rule, why Reason) {
	if why == (Reason{}) {
		return
	}
	for _, x := range Split(d, r) {
		t.entries = append(t.entries, entry{why, d.String(), portWord(x.Port), termsOf(x.Peer)})
	}
}

// Merge adds the reasons of another table.
func (t *Table) Merge(o Table) { t.entries = append(t.entries, o.entries...) }

// Value returns the annotation for the permissions that p has, or "" if none of them has a reason.
func (t Table) Value(p *policy.Policy) string {
	if len(t.entries) == 0 {
		return ""
	}
	type lineKey struct{ head, peer string }
	ports := map[lineKey][]string{}
	for _, x := range Allowed(p) {
		r := t.find(x)
		if r == (Reason{}) {
			continue
		}
		k := lineKey{
			head: strings.TrimSuffix(r.Basis+"/"+r.Name, "/") + " " + x.Direction.String(),
			peer: strings.Join(termsOf(x.Peer), " "),
		}
		ports[k] = append(ports[k], portWord(x.Port))
	}

	var lines []string
	for k, list := range ports {
		slices.Sort(list)
		lines = append(lines, k.head+" "+strings.Join(slices.Compact(list), ",")+" "+k.peer+"\n")
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// Annotate sets or removes the annotation of p. It copies the annotations, which other policies may share.
func (t Table) Annotate(p *policy.Policy) {
	value := t.Value(p)
	if value == p.Annotations[Annotation] {
		return
	}
	annotations := map[string]string{}
	maps.Copy(annotations, p.Annotations)
	annotations[Annotation] = value
	if value == "" {
		delete(annotations, Annotation)
	}
	p.Annotations = annotations
}
