package ruleset

import (
	"iter"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Revocation lists the permissions that a change removes, usually a few ports or peers. Only the connections that
// depend on them are then looked up, because listing all of them makes the kernel walk its global tables.
type Revocation struct {
	All             bool // any permission may be affected
	Egress, Ingress []Access
}

// maxSingleElements is the number of changed elements up to which each is handled individually. Larger changes are
// handled in bulk.
const maxSingleElements = 32

// maxRevokedAccesses is the most accesses that a [Revocation] lists. If more are revoked, it sets All.
const maxRevokedAccesses = 4 * maxSingleElements

// RevokedBy returns the permissions that changes may remove. Only new sets, new permissions and deleted denials are
// known to remove none.
func RevokedBy(changes []nft.Change) (r Revocation) {
	for _, c := range changes {
		switch {
		case c.Op == nft.AddSet, c.Op == nft.AddCounter: // these revoke nothing
		case c.Table != nil && strings.HasSuffix(c.Table.Name, QuerySuffix): // it reads every packet, and keeps no connection open
		case c.Op != nft.AddElements && c.Op != nft.DeleteElements:
			r.All = true
		case tightens(c) && isPolicySet(c.Name):
			r.addRevoked(c)
		}
	}
	return r
}

// tightens reports whether a change of elements adds denials or deletes permissions.
func tightens(c nft.Change) bool {
	if IsDenySet(c.Name) {
		return c.Op == nft.AddElements
	}
	return c.Op == nft.DeleteElements
}

// isPolicySet reports whether a set has the permissions or denials of a direction, or belongs to a peer group.
func isPolicySet(name string) bool {
	return strings.HasPrefix(name, policy.Egress.String()) ||
		strings.HasPrefix(name, policy.Ingress.String()) ||
		strings.HasPrefix(name, GroupPrefix)
}

// addRevoked adds the accesses that a change of elements revokes. It sets All if they are too many, or cannot be listed.
func (r *Revocation) addRevoked(c nft.Change) {
	if len(c.Elements) > maxSingleElements || slices.Contains(c.Elements, nft.Catchall) {
		r.All = true
		return
	}
	listed := false // whether changedAccesses could list what the change revokes
	for i, revoked := range []*[]Access{&r.Egress, &r.Ingress} {
		for k := range changedAccesses(c, Directions[i]) {
			listed = true
			if !slices.Contains(*revoked, k) { // avoid duplicates: the guards' sets have the same elements
				*revoked = append(*revoked, k)
			}
		}
	}
	if !listed || len(r.Egress)+len(r.Ingress) > maxRevokedAccesses {
		r.All = true
	}
}

// changedAccesses iterates over the peers and ports in direction d that the elements of a change stand for. It yields
// nothing for interval sets and for sets that are filled at run time. An Access without a protocol covers all ports of
// its peer.
func changedAccesses(c nft.Change, d policy.Direction) iter.Seq[Access] {
	return func(yield func(Access) bool) {
		if len(c.Elements) == 0 || c.Set.Interval || nft.FilledAtRuntime(c.Set) {
			return
		}
		group, grouped := c.Set.Source.(*members)
		if !grouped && !strings.HasPrefix(c.Name, d.String()) {
			return
		}
		for _, e := range c.Elements {
			accesses := []Access{ReadAccess(c.Set, e)}
			if grouped {
				accesses = group.accesses(d, accesses[0].Peer)
			}
			for _, k := range accesses {
				if !yield(k) {
					return
				}
			}
		}
	}
}

// RemovedKeys iterates over the exact permissions of a direction that a change deletes.
func RemovedKeys(c nft.Change, d policy.Direction) iter.Seq[Access] {
	return func(yield func(Access) bool) {
		if c.Op != nft.DeleteElements || IsDenySet(c.Name) {
			return
		}
		for k := range changedAccesses(c, d) {
			if k.WholePeer() {
				continue
			}
			if !yield(k) {
				return
			}
		}
	}
}

// WholePeer reports whether the access covers every protocol and port.
func (k Access) WholePeer() bool { return k.Proto == identity.AnyProtocol }

// Includes reports whether the access covers a protocol.
func (k Access) Includes(proto identity.Protocol) bool { return k.Proto == proto || k.WholePeer() }

// Any reports whether any permission is revoked.
func (r Revocation) Any() bool { return r.All || len(r.Egress)+len(r.Ingress) > 0 }

// Affects reports whether any permission for the protocol is revoked, in either direction.
func (r Revocation) Affects(proto identity.Protocol) bool {
	includes := func(k Access) bool { return k.Includes(proto) }
	return r.All || slices.ContainsFunc(r.Egress, includes) || slices.ContainsFunc(r.Ingress, includes)
}

// Only reports whether all revoked permissions are for one protocol.
func (r Revocation) Only(proto identity.Protocol) bool {
	other := func(k Access) bool { return k.Proto != proto }
	return !r.All && !slices.ContainsFunc(r.Egress, other) && !slices.ContainsFunc(r.Ingress, other)
}

// Element returns the access as the key peer . protocol . port.
func (k Access) Element() nft.Element {
	var p KeyBuilder
	p.Addr(k.Peer)
	p.Proto(uint8(k.Proto))
	p.Port(k.Port)
	return nft.Element{Key: string(p.Buf)}
}
