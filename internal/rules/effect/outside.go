package effect

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/text/cidr"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// examples are documentation addresses (RFC 5737, RFC 3849), which only a test cluster uses. For that case, each family
// has a spare one.
var examples = []netip.Addr{
	directory.SomeWorld, netip.MustParseAddr("198.51.100.254"),
	directory.SomeWorld6, netip.MustParseAddr("2001:db8:ffff::1"),
}

// Outside returns the world, and a party for each block that any policy names and for some further ones.
func (u *Universe) Outside(further []netip.Prefix) []*Party {
	return u.outside(slices.AppendSeq(slices.Clone(further), maps.Keys(u.terms.blocks)), nil, false)
}

// outside returns the world, and a party for each block and each pattern of DNS names. If a block is a whole address
// family and the other end has both, the world and the names have a variant for each family.
func (u *Universe) outside(blocks []netip.Prefix, patterns []string, dualStack bool) []*Party {
	world := &Party{Kind: World, Name: policy.NetworkWorld}
	out := []*Party{world}
	if dualStack && slices.ContainsFunc(blocks, func(b netip.Prefix) bool { return b.Bits() == 0 }) {
		world.Variant = "0.0.0.0/0"
		out = append(out, &Party{Kind: World, Name: policy.NetworkWorld, Variant: "::/0"})
	}
	worlds := slices.Clip(out)

	blocks = slices.Concat(blocks, identity.Everything)
	slices.SortFunc(blocks, identity.ComparePrefixes)
	blocks = slices.Compact(blocks)
	parents := make([]*Party, len(blocks))
	for i, b := range blocks {
		if b.Addr().Is6() { // these come last
			world = worlds[len(worlds)-1]
		}
		end := i + 1 // a block precedes those that it contains
		for end < len(blocks) && b.Overlaps(blocks[end]) {
			end++
		}

		a, found := u.freeAddr(identity.Subtract(b, identity.Union(slices.Clone(blocks[i+1:end]))))
		if b.IsSingleIP() && u.View.NodeAt(b.Addr()) != "" { // a rule may name a node by its address
			a, found = b.Addr(), true
		}
		switch {
		case !found:
		case b.Bits() == 0:
			world.Addrs = append(world.Addrs, a)
		default:
			p := &Party{Kind: Block, Name: b.String(), Addrs: []netip.Addr{a}, Parent: cmp.Or(parents[i], world)}
			if b.IsSingleIP() {
				p.Name = a.String()
			}
			out = append(out, p)
			for inner := i + 1; inner < end; inner++ {
				parents[inner] = p
			}
		}
	}
	for _, world := range worlds {
		out = append(out, namesIn(world, patterns)...)
	}
	return out
}

// namesIn returns a party for each pattern of DNS names.
func namesIn(world *Party, patterns []string) (out []*Party) {
	for i := range patterns {
		patterns[i] = strings.ToLower(strings.TrimSuffix(patterns[i], "."))
	}
	for _, pattern := range ordered.Union(patterns) {
		example := namesLike(pattern)[:1]
		out = append(out, &Party{Kind: Name, Name: pattern, Variant: world.Variant, Addrs: world.Addrs, Parent: world, names: example})
	}

	includes := func(a, b *Party) bool {
		return policy.MatchesName(a.Name, b.names[0]) && !policy.MatchesName(b.Name, a.names[0])
	}
	for _, wider := range out {
		if !strings.Contains(wider.Name, "*") {
			continue
		}
		for _, p := range out {
			if includes(wider, p) && (p.Parent == world || includes(p.Parent, wider)) {
				p.Parent = wider
			}
		}
	}
	return out
}

// HostAt returns the party of the outside hosts that match a pattern and have one address.
func HostAt(pattern string, a netip.Addr) *Party {
	return &Party{Kind: Overlap, Name: pattern + " at " + a.String(), Addrs: []netip.Addr{a}, names: namesLike(pattern)[:1]}
}

// Overlaps returns a party for each block among the peers of an end, if that also has names. Any name may lead into any
// block, so the party stands for the block's addresses under all of those names. Its Parent is the block.
func Overlaps(peers []*Party) (out []*Party) {
	var names []string
	for _, p := range peers {
		if p.Kind == Name {
			names = append(names, p.names...)
		}
	}
	for _, p := range peers {
		if p.Kind == Block && len(names) > 0 {
			out = append(out, &Party{Kind: Overlap, Name: p.Name + " under a DNS name", Addrs: p.Addrs, Parent: p, names: names})
		}
	}
	return out
}

// freeAddr returns an address in the blocks that belongs to no pod, node or Service. It prefers one in the world.
func (u *Universe) freeAddr(blocks []netip.Prefix) (free netip.Addr, found bool) {
	candidates := slices.DeleteFunc(slices.Clone(examples), func(a netip.Addr) bool {
		return !slices.ContainsFunc(blocks, func(b netip.Prefix) bool { return b.Contains(a) })
	})
	for _, b := range blocks {
		if !b.IsSingleIP() {
			candidates = append(candidates, b.Addr().Next()) // it reads like a host
		}
		candidates = append(candidates, b.Addr(), netipx.PrefixLastIP(b))
	}

	for _, a := range candidates {
		if u.View.Owner(a) != nil || u.View.NodeAt(a) != "" || u.View.VIPNames[a] != "" {
			continue
		}
		if u.View.InWorld(a) {
			return a, true
		}
		free = cmp.Or(free, a)
	}
	return free, free.IsValid()
}

// maxGroupBlocks limits the members of an AddressGroup that get a party of their own.
const maxGroupBlocks = 256

// groupBlocks returns the members of two versions of an AddressGroup, either of which may be nil. Of a large group, it
// returns those around pods, and the first of those that were removed, added and kept. They stand for the others.
func (u *Universe) groupBlocks(before, after *policy.Policy) (out []netip.Prefix) {
	versions := [2]*policy.Policy{before, after}
	if cached, ok := u.groupMembers[versions]; ok {
		return cached
	}

	in := map[netip.Prefix][2]bool{}
	for i, group := range versions {
		if group == nil {
			continue
		}
		for _, b := range parseBlocks(group.Spec.CIDRs...) {
			membership := in[b]
			membership[i] = true
			in[b] = membership
		}
	}

	taken := map[[2]bool]int{}
	for _, b := range slices.SortedFunc(maps.Keys(in), identity.ComparePrefixes) {
		taken[in[b]]++
		if taken[in[b]] <= maxGroupBlocks || len(u.podsIn(b)) > 0 {
			out = append(out, b)
		}
	}
	u.groupMembers[versions] = out
	return out
}

// podsIn returns the running pods whose address is in a block.
func (u *Universe) podsIn(block netip.Prefix) (out []*Party) {
	i, _ := slices.BinarySearchFunc(u.byAddr, block.Addr(), func(x placed, a netip.Addr) int { return x.addr.Compare(a) })
	for ; i < len(u.byAddr) && block.Contains(u.byAddr[i].addr); i++ {
		out = append(out, u.byAddr[i].party)
	}
	return out
}

// blocksOf returns the blocks that a peer names. The exceptions of an ipBlock follow its CIDR.
func blocksOf(view *identity.View, p *policy.Policy, peer policy.Peer) (out []netip.Prefix) {
	if b := peer.IPBlock; b != nil {
		return append(parseBlocks(b.CIDR), parseBlocks(b.Except...)...)
	}
	if s := peer.Service; s != nil {
		for _, e := range view.Endpoints(cmp.Or(s.Namespace, p.Namespace), s.Name) {
			out = append(out, identity.Single(e.Addr))
		}
		return out
	}
	return view.Networks[peer.Network]
}

func parseBlocks(texts ...string) []netip.Prefix {
	out := make([]netip.Prefix, len(texts))
	for i, text := range texts {
		block, _ := cidr.Parse(text) // the set has validated it
		out[i] = block.Masked()
	}
	return out
}
