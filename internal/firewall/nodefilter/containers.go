package nodefilter

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/google/nftables/expr"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/cgroups"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nft"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/nftnames"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The table for the node's own clients leaves some ports open for the kubelet and for proxies. This one denies them to the
// sockets of containers. It lists the control groups of containers, and not those of the node, so whatever it misses stays
// open and no probe fails. The kubelet may itself run in a container of Docker, so a probe's port is denied only to pods.

const containersTableName = nftnames.GuardPrefix + "host-network-containers"

// Sets of the table. The names of those with addresses are followed by 4 or 6, and so is proxiedSet.
const (
	probesSet  = "probes"  // workload . protocol . port
	watchedSet = "watched" // the same, for ports at which pods are only recorded
	sharedSet  = "shared"  // the same, for ports behind a proxy at which all containers are only recorded

	podsSet       = "pods"       // control groups
	containersSet = "containers" // those of pods and all other containers
)

// containers is the state of that table. The zero address is the key of the control groups.
type containers struct {
	keyedTable[netip.Addr]
	checked  bool
	unusable error // why rules cannot match control groups
	noPods   error // why those of pods are not known
}

func containersTable(canReject bool) *nft.Table {
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: containersTableName}
	t.Sets = []*nft.Set{{Name: podsSet, Key: nft.Key{nft.CgroupID}}, {Name: containersSet, Key: nft.Key{nft.CgroupID}}}
	output := &nft.Chain{Name: "output", Hook: &nft.Hook{Number: nft.HookOutput, Priority: ruleset.BehindNAT + 1}}
	t.Chains = []*nft.Chain{output}

	// Every segment is evaluated, so that connections that are already open are recorded and ended too.
	output.Add("", ruleset.TCPReset(), ruleset.Accept())
	for _, s := range ruleset.Families {
		n := s.Digit()
		request := ownRequest(s, ruleset.DstPort("th"))
		recorded := countingChain("record"+n, passedSet+n, request, ruleset.Accept())
		denied := &nft.Chain{Name: "deny" + n}
		countIn(denied, refusedSet+n, request)
		if canReject {
			denied.Add("", ruleset.TCPLater(), ruleset.ResetTCP())
		}
		denied.Add("", ruleset.Drop())
		t.Chains = append(t.Chains, recorded, denied)
		t.Sets = append(t.Sets, clientRecordSets(s)...)
		t.Sets = append(t.Sets, nodeAddrSet(s))

		for _, x := range []struct{ ports, groups, then string }{
			{probesSet, podsSet, denied.Name}, {watchedSet, podsSet, recorded.Name},
			{proxiedSet, containersSet, denied.Name}, {sharedSet, containersSet, recorded.Name},
		} {
			c := &nft.Chain{Name: x.ports + n}
			c.Add("", ctReply(), ruleset.Accept())
			for level := 1; level <= cgroups.MaxLevel; level++ {
				c.Add("", socketGroup(level, "@"+x.groups, &expr.Lookup{SourceRegister: 1, SetName: x.groups}), ruleset.GoTo(x.then))
			}
			addForOwnClients(output, s, nodePort(s).In(x.ports+n), ruleset.GoTo(c.Name))
			t.Chains = append(t.Chains, c)
			t.Sets = append(t.Sets, &nft.Set{Name: x.ports + n, Key: flowKey(s)[:3]})
		}
	}
	t.Sort()
	return t
}

// socketGroup tests the ancestor, at a level, of the control group in which the packet's socket was created.
func socketGroup(level int, text string, test expr.Any) nft.Clause {
	return nft.Clause{
		Text:  fmt.Sprintf("socket cgroupv2 level %d %s", level, text),
		Exprs: []expr.Any{&expr.Socket{Key: expr.SocketKeyCgroupv2, Level: uint32(level), Register: 1}, test},
	}
}

func containersKeyOf(s *nft.Set, e nft.Element) netip.Addr {
	if s.Key[0] == nft.CgroupID {
		return netip.Addr{}
	}
	return firstAddr(s, e)
}

// reservedElements returns the elements of one address of a workload.
func (w *workload) reservedElements(addr netip.Addr) (out []element) {
	probes, proxied := watchedSet, sharedSet
	if w.access.Mode == policy.Enforce {
		probes, proxied = probesSet, proxiedSet
	}
	for _, port := range w.access.Probes {
		out = append(out, portElement(probes, addr, identity.TCP, port))
	}
	for _, p := range w.ingress.Published {
		if w.access.Denies(p.Protocol, p.Port) {
			out = append(out, portElement(proxied, addr, p.Protocol, p.Port))
		}
	}
	return out
}

// reserve sets the elements of an address, unless the kernel cannot match control groups.
func (c *containers) reserve(k kernel, addr netip.Addr, elements []element) {
	if len(elements) > 0 && c.check(k) != nil {
		elements = nil
	}
	c.put(addr, elements)
	if len(elements) > 0 && c.wanted[netip.Addr{}] == nil {
		c.findGroups()
	}
}

// refreshGroups follows the containers that start and end. The table is not needed for the groups alone.
func (c *containers) refreshGroups() {
	for _, byKey := range []map[netip.Addr][]element{c.wanted, c.inherited} {
		for addr := range byKey {
			if addr.IsValid() {
				c.findGroups()
				return
			}
		}
	}
	c.putGroups(nil)
}

func (c *containers) findGroups() {
	found, err := cgroups.Find()
	c.noPods = err
	if err == nil && len(found.Pods) == 0 {
		c.noPods = errors.New("the pods are in no group of cgroup v2 that the daemon can find")
	}

	var elements []element
	add := func(set string, ids []uint64) {
		for _, id := range ids {
			elements = append(elements, element{set, nft.Element{Key: string(binary.NativeEndian.AppendUint64(nil, id))}})
		}
	}
	add(podsSet, found.Pods)
	add(containersSet, found.Pods)
	add(containersSet, found.Containers)
	c.putGroups(elements)
}

func (c *containers) putGroups(elements []element) {
	c.put(netip.Addr{}, elements)
	c.dropInherited(func(a netip.Addr) bool { return !a.IsValid() })
}

// check returns why rules cannot match control groups, or nil. It finds that out once.
func (c *containers) check(k kernel) error {
	if !c.checked {
		c.checked = true
		if err := matchOwnGroup(k); err != nil {
			c.unusable = fmt.Errorf("nftables cannot match control groups: %w", err)
		}
	}
	return c.unusable
}

// matchOwnGroup has a rule drop a datagram of this process by its control group. The kernel accepts such a rule even where
// it matches nothing, as from a private cgroup namespace or beside the controller net_cls.
func matchOwnGroup(k kernel) error {
	id, level, err := cgroups.Own()
	if err != nil {
		return err
	}
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	defer conn.Close()
	own := conn.LocalAddr().(*net.UDPAddr).AddrPort()

	port := ruleset.Family{}.Key(ruleset.SrcPort("udp")).Is(fmt.Sprint(own.Port()), binary.BigEndian.AppendUint16(nil, own.Port()))
	group := socketGroup(level, fmt.Sprint(id), ruleset.Equal(binary.NativeEndian.AppendUint64(nil, id)...))
	c := &nft.Chain{Name: "output", Hook: &nft.Hook{Number: nft.HookOutput}}
	c.Add("", ruleset.OnLoopback(true), ruleset.L4(identity.UDP, ""), port, group, ruleset.Drop())
	t := &nft.Table{Place: nft.AtNode, Family: nft.FamilyINet, Name: nftnames.GuardPrefix + "control-group-check", Chains: []*nft.Chain{c}}
	if err := k.commit(diff(nil, t)...); err != nil {
		return err
	}
	_, sendErr := conn.WriteToUDPAddrPort(nil, own)
	if err := k.commit(diff(t, nil)...); err != nil || errors.Is(sendErr, os.ErrPermission) {
		return err
	}
	return errors.Join(errors.New("a rule for the daemon's own group did not match its packet"), sendErr)
}

// OpenProbes returns why pods in the node's network can reach the ports of probes, or nil if they cannot.
func (f *Filter) OpenProbes() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.containers.check(f.kernel); err != nil {
		return err
	}
	f.containers.findGroups()
	f.containers.refreshGroups()
	return f.containers.noPods
}
