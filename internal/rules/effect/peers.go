package effect

import (
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Peers returns the parties that the rules of one end tell apart in any of the sets, sorted. It includes
// [Universe.Stranger], whose verdicts apply to every pod that it omits.
func (u *Universe) Peers(subject *Party, d policy.Direction, sets ...*policy.Set) []*Party {
	c := collector{Universe: u, subject: subject, direction: d, sets: sets, groups: map[string]bool{}}
	seen := map[*policy.Policy]bool{}
	for _, set := range sets {
		for _, p := range set.About(subject.Workload, d) {
			if !seen[p] {
				seen[p] = true
				c.addPolicy(p)
			}
		}
	}

	if d == policy.Egress {
		c.addResolvers()
	}
	if c.allPods {
		c.parties = append(c.parties, u.Pods...)
	}
	node := &Party{Kind: OwnNode, Name: policy.NetworkNode, Addrs: perFamily(u.View.NodeOf(subject.Workload))}
	return sorted(slices.Concat(c.parties, []*Party{u.Stranger, node}, u.hosts, u.outside(c.blocks, c.names, len(u.familiesOf(subject)) != 1)))
}

// collector is one call of [Universe.Peers].
type collector struct {
	*Universe
	subject   *Party
	direction policy.Direction
	sets      []*policy.Set

	parties []*Party
	allPods bool // a rule can treat any pod differently from the stranger
	blocks  []netip.Prefix
	names   []string
	groups  map[string]bool
}

func (c *collector) addPolicy(p *policy.Policy) {
	for _, r := range p.Rules(c.direction) {
		// A port's name has a different number at each server.
		isNamed := func(port policy.Port) bool { return port.Port != nil && port.Port.Type == intstr.String }
		perServer := c.direction == policy.Egress && slices.ContainsFunc(r.Ports, isNamed)

		matchesAll := len(r.Peers) == 0
		for _, peer := range r.Peers {
			matchesAll = c.addPeer(p, peer) || matchesAll
		}
		c.allPods = c.allPods || (perServer && matchesAll)
	}
}

// addPeer adds the parties that a peer matches, unless it matches all pods alike, which it reports.
func (c *collector) addPeer(p *policy.Policy, peer policy.Peer) (matchesAll bool) {
	if s, selectsPods := peersOf(c.View, p, peer, c.subject.Workload.Namespace); selectsPods {
		if s.namespaces != nil && isEmpty(s.namespaces) && isEmpty(s.pods) {
			return true
		}
		pods := c.matching(s)
		c.parties = append(c.parties, pods...)

		// Where a selector matches pods without labels, those that it does not match are the exceptions.
		c.allPods = c.allPods || slices.Contains(pods, c.Stranger)
		for _, pod := range pods {
			if pod.Kind == Future {
				c.parties = append(c.parties, c.namespaces[pod.Workload.Namespace].pods...)
			}
		}
		return false
	}

	blocks := blocksOf(c.View, p, peer)
	c.blocks = append(c.blocks, blocks...)
	switch {
	case peer.DNSName != "":
		c.names = append(c.names, peer.DNSName)
	case peer.AddressGroup != "":
		c.addGroup(peer.AddressGroup)
	case peer.External:
	case peer.IPBlock != nil:
		if len(blocks) == 1 && c.containsPodNetworks(blocks[0]) {
			return true
		}
		c.addPodsIn(identity.Subtract(blocks[0], blocks[1:]))
	default:
		c.addPodsIn(blocks)
	}
	return peer.Network == policy.NetworkCluster
}

func (c *collector) containsPodNetworks(block netip.Prefix) bool {
	isOutside := func(n netip.Prefix) bool { return n.Bits() < block.Bits() || !block.Contains(n.Addr()) }
	return !slices.ContainsFunc(c.View.Neighbourhoods(), isOutside)
}

func (c *collector) addPodsIn(blocks []netip.Prefix) {
	for _, b := range blocks {
		c.parties = append(c.parties, c.podsIn(b)...)
	}
}

// addGroup adds the blocks that represent an AddressGroup.
func (c *collector) addGroup(name string) {
	if c.groups[name] {
		return
	}
	c.groups[name] = true

	key := policy.Key{Kind: policy.KindAddressGroup, Name: name}
	blocks := c.groupBlocks(c.sets[0].Find(key), c.sets[len(c.sets)-1].Find(key))
	c.blocks = append(c.blocks, blocks...)
	c.addPodsIn(blocks)
}

// addResolvers adds the resolvers of the subject, and the pods behind them.
func (c *collector) addResolvers() {
	for _, a := range c.View.ResolversOf(c.subject.Workload) {
		if w := c.View.Owner(a); w != nil {
			c.parties = append(c.parties, c.Of(w.Service)...)
			continue
		}

		c.parties = append(c.parties, &Party{Kind: Resolver, Name: policy.NetworkDNS, Addrs: []netip.Addr{a}})
		for _, key := range c.View.PortsOf(a) {
			for _, b := range c.View.Backends(key) {
				c.parties = append(c.parties, c.Of(b.Workload.Service)...)
			}
		}
	}
}
