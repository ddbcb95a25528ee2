package firewall

import (
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ReverseUDP corrects the rules' records of a session whose first logged datagram was a response. It returns the record
// of the request, with the verdict of the active policy. If that is to drop it, nothing changes and logged is returned.
func (ns *Namespace) ReverseUDP(logged flow.Record) (flow.Record, error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if err := ns.ready(); err != nil || ns.applied == nil {
		return logged, err
	}

	r := logged
	r.Client, r.Server, r.ClientPort, r.Port = r.Server, r.Client, r.Port, r.ClientPort
	r.Direction = policy.Egress + policy.Ingress - r.Direction
	r.Event, r.Verdict = flow.NewConnection, policy.Allow
	wrong, right := udpRecordsOf(logged), udpRecordsOf(r)
	spec := ruleset.SpecOf(ns.applied)
	if spec.Mode != policy.Learn && !ns.permissions(spec).Allows(r.Direction, right.access) {
		if spec.Mode == policy.Enforce {
			return logged, nil
		}
		r.Verdict = policy.Alert
	}

	var changes []Change
	for _, t := range ns.have.Tables {
		if s := t.Set(right.replySet); s != nil {
			changes = append(changes, Change{Op: AddElements, Table: t, Name: s.Name, Set: s, Elements: []Element{right.bySet[s.Name]}})
		}
		for name, e := range wrong.bySet {
			if found, _ := ns.socket(t.Place).HasElement(t, name, e); found && t.Set(name) != nil {
				changes = append(changes, Change{Op: DeleteElements, Table: t, Name: name, Set: t.Set(name), Elements: []Element{e}})
			}
		}
	}
	return r, ns.commit(changes)
}

// udpRecords are the elements that the rules may add for a UDP request.
type udpRecords struct {
	access   ruleset.Access
	replySet string // the set that lets its responses pass
	bySet    map[string]Element
}

func udpRecordsOf(r flow.Record) udpRecords {
	family := ruleset.Family{V6: r.Server.Is6()}
	out := udpRecords{access: ruleset.Access{Peer: r.Client, Proto: identity.UDP, Port: r.Port}}
	if r.Direction == policy.Egress {
		out.access.Peer = r.Server
	}
	out.bySet = map[string]Element{
		nftnames.SeenSet(r.Direction, family.Version()):   out.access.Element(),
		nftnames.DeniedSet(r.Direction, family.Version()): out.access.Element(),
	}

	var key ruleset.KeyBuilder
	key.Addr(out.access.Peer)
	key.Port(r.Port)
	if r.Direction == policy.Ingress {
		out.replySet = "served" + family.Digit()
		out.bySet[out.replySet] = out.access.Element()
		out.bySet[ruleset.UDPCacheIn+family.Digit()] = Element{Key: string(key.Buf)}
		return out
	}
	key.Port(r.ClientPort)
	out.replySet = "clients" + family.Digit()
	out.bySet[out.replySet] = Element{Key: string(key.Buf)}
	out.bySet[ruleset.UDPCacheOut+family.Digit()] = out.bySet[out.replySet]
	return out
}
