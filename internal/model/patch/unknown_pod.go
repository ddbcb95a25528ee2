package patch

import (
	"cmp"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
)

// byPodAddress returns a call that names the address of a pod, with that address in place of its present owner.
func (b *Builder) byPodAddress(named api.Call) (c permit.Call, found bool) {
	client, fromPod := b.podAddress(named.Client)
	server, toPod := b.podAddress(named.Server)
	protocol, err := identity.ParseProtocol(cmp.Or(named.Protocol, "TCP"))
	switch {
	case err != nil || (!fromPod && !toPod):
		return c, false
	case !fromPod:
		client, err = b.end(named.Client)
	case !toPod:
		server, err = b.end(named.Server)
	}
	c = permit.Call{Client: client, Server: server, Protocol: protocol, Port: named.Port, EndPort: named.EndPort}
	return c, err == nil
}

// podAddress returns the end for just the address, if a name is the address of a pod.
func (b *Builder) podAddress(name string) (end permit.End, found bool) {
	if block, err := netip.ParsePrefix(name); err == nil && block.IsSingleIP() {
		name = block.Addr().String()
	}
	a, err := netip.ParseAddr(name)
	if err != nil {
		return end, false
	}
	return permit.Block(identity.Single(a)), b.IsPodAddress(a)
}

// IsPodAddress is like [resolve.IsPodAddress], and includes a vacant address whose last known user was a pod. Where pods
// take their addresses from the subnet of the nodes, no range shows that.
func (b *Builder) IsPodAddress(a netip.Addr) bool {
	s := &b.source
	if resolve.IsPodAddress(s.State.View, a) {
		return true
	}
	if !a.IsValid() || s.State.View.Peer(a).Kind != identity.World {
		return false
	}

	latest := &flow.Edge{}
	for i := range s.Edges {
		if e := &s.Edges[i]; (e.Client.Addr == a || e.Server.Addr == a) && e.Last.After(latest.Last) {
			latest = e
		}
	}
	return resolve.WasUsedByPod(latest) || (s.Owners != nil && resolve.PodHadSince(s.Owners, a, latest.Last, s.Now))
}

// refusesVacant reports whether a name is the vacant address of a pod, and then adds an obstacle. A CIDR is taken at its word.
func (b *Builder) refusesVacant(name string) bool {
	a, err := netip.ParseAddr(name)
	if err != nil || b.source.State.View.Owner(a) != nil || !b.IsPodAddress(a) {
		return false
	}
	b.Obstaclef("%s is the vacant address of a %s, and a rule would apply to its later owners; "+
		"name the service instead, or %s if another host has the address now", a, b.words().Pod(), identity.Single(a))
	return true
}

// DecideUnknownPod decides a call that was recorded under the address of a pod. It writes no rule, which would apply to
// later owners of the address.
func (b *Builder) DecideUnknownPod(named api.Call) {
	c, found := b.byPodAddress(named)
	if !found || !b.request.Deny || b.source.Namespace != "" { // a team records no refusal
		b.Obstaclef("%s → %s: it is not known which %s had that address, and a rule would apply to its later owners; "+
			"name the service instead", b.words().End(named.Client), b.words().End(named.Server), b.words().Pod())
		return
	}
	b.Cover(c)
	b.Notef("%s: this decides only the recorded call; to deny a %s that has the address now, name its service", c, b.words().Pod())
}
