package firewall

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kerneltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var testPatterns = []string{
	"?*", "*.cluster.local", "api.example.com", "example.com", "*.cdn.example.com", "?*.one.example",
	"api-*.example.org", "*a*b.example.org", "db?.example.org", "_ldap._tcp.example.org", "*.x.*.example",
}

// longestQueries returns the sizes of the longest queries that the filter reads in one IPv6 packet. The one for TCP
// leaves room for timestamps.
func longestQueries(t *testing.T) (overUDP, overTCP int) {
	support, err := kernelFeatures()
	if err != nil {
		t.Fatal(err)
	}
	if support.wideOffsets {
		return 1452, 1426
	}
	return 308, 282
}

// queryLab is a workload whose lookups are restricted, and a resolver on its node.
type queryLab struct {
	*testWorkload
	resolver *dnstest.Resolver
	servers  []netip.AddrPort
	embedded bool
	aliases  []string
	backends []netip.AddrPort
}

func newQueryLab(t testing.TB) *queryLab {
	l := &queryLab{testWorkload: newTestNode(t).workload(t)}
	for _, a := range testGateways {
		l.servers = append(l.servers, netip.AddrPortFrom(a, 53))
	}
	l.resolver = dnstest.Serve(t, l.node.path, l.servers...)
	return l
}

// restrict isolates the workload except for its resolvers. Without patterns, its lookups are not restricted.
func (l *queryLab) restrict(t testing.TB, mode policy.Mode, patterns ...string) (changes int) {
	t.Helper()
	var entries []policy.Entry
	for _, a := range testGateways {
		entries = append(entries, testEntry(a.String(), identity.TCP, 53, 53), testEntry(a.String(), identity.UDP, 53, 53))
	}
	for _, s := range l.servers {
		if s.Port() != 53 && !l.embedded {
			entries = append(entries, testEntry(s.Addr().String(), identity.TCP, s.Port(), s.Port()),
				testEntry(s.Addr().String(), identity.UDP, s.Port(), s.Port()))
		}
	}
	spec := l.spec(mode, both(egress(entries...), ingress()))
	var err error
	if len(patterns) > 0 {
		if spec.Queries, err = NewQueryFilter(patterns, l.embedded); err != nil {
			t.Fatal(err)
		}
	}
	if spec.Queries.Aliases, err = ruleset.NewAliasMatcher(l.aliases); err != nil {
		t.Fatal(err)
	}
	spec.ResolverBackends = l.backends
	if l.ns == nil {
		l.open(t)
	}
	if changes, err = l.ns.Apply(Compile(spec)); err != nil {
		t.Fatal(err)
	}
	return changes
}

// expect checks the response to the queries of one packet, and that the resolver receives all of them or none.
func (l *queryLab) expect(t testing.TB, c net.Conn, want bool, queries ...[]byte) {
	t.Helper()
	received := l.resolver.Received.Load()
	if want {
		received += int64(len(queries))
	}
	got, err := dnstest.Ask(c, queries...)
	if n := l.resolver.Received.Load(); err != nil || got != want || n != received {
		t.Fatalf("%q to %s %s: got answered %t, error %v, %d received; want %t, %d received",
			queries, c.RemoteAddr().Network(), c.RemoteAddr(), got, err, n, want, received)
	}
}

func (l *queryLab) useFallback(t *testing.T, d Detour) {
	kernelWithout(t, "persist,egress")
	l.useHooks(t, d)
}

// useEmbedded imitates Docker's resolver, which listens on another port behind NAT.
func (l *queryLab) useEmbedded(t *testing.T) {
	l.embedded = true
	l.servers = []netip.AddrPort{netip.MustParseAddrPort("127.0.0.11:53"), netip.MustParseAddrPort("127.0.0.11:5300")}
	l.resolver = dnstest.Serve(t, l.path, l.servers[1])
	kerneltest.Load(t, l.path, `table ip nat { chain out { type nat hook output priority -100
		ip daddr 127.0.0.11 meta l4proto { tcp, udp } th dport 53 dnat to 127.0.0.11:5300; }; }`)
}

// useTargetPort makes the resolver the backend of a Service, on another port than 53.
func (l *queryLab) useTargetPort(t *testing.T) {
	for _, a := range testGateways {
		l.backends = append(l.backends, netip.AddrPortFrom(a, 5353))
	}
	l.servers = l.backends
	l.resolver = dnstest.Serve(t, l.node.path, l.servers...)
}

// verifyChecksums turns off the checksum offload of the workload's interface, so that a wrong checksum is noticed.
func (l *queryLab) verifyChecksums(t *testing.T) {
	socket, err := dnstest.Dial(t, l.path, "udp", l.servers[0]).(*net.UDPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	for _, command := range []uint32{unix.ETHTOOL_STXCSUM, unix.ETHTOOL_SRXCSUM} {
		request := struct { // struct ifreq
			name  [unix.IFNAMSIZ]byte
			value *[2]uint32
			_     [16]byte
		}{value: &[2]uint32{command, 0}}
		copy(request.name[:], l.ifc.Name)
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, socket.Fd(), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request)))
		if errno != 0 {
			t.Fatal(errno)
		}
	}
}

// nameNear returns a name that matches a pattern, or nearly does.
func nameNear(r *rand.Rand, pattern string) string {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	for {
		star := pick("", "a", "ab", "x.y", "example", "\x07cluster", strings.Repeat("b", 63))
		name := strings.NewReplacer("*", star, "?", pick("1", "a")).Replace(pattern)
		switch at := r.IntN(len(name)); r.IntN(7) {
		case 0:
			name = name[:at] + name[at+1:]
		case 1:
			name = name[:at] + pick("a", ".", "-", "\x03") + name[at:]
		case 2:
			name += pick(".example", ".cluster.local", ".com")
		case 3:
			name = name[:at] + strings.ToUpper(name[at:])
		}
		if !slices.ContainsFunc(strings.Split(name, "."), func(s string) bool { return s == "" || len(s) > 63 }) {
			return name
		}
	}
}

// checkSegments sends TCP segments that have more or less than one query.
func (l *queryLab) checkSegments(t *testing.T) {
	good, other := dnstest.Query("example.com", false), dnstest.Query("other.example", false)
	dial := func() net.Conn { return dnstest.Dial(t, l.path, "tcp", l.servers[0]) }
	l.expect(t, dial(), true, dnstest.Query("api.example.com", true), good)

	// These options spell the header of a query.
	subnet := slices.Concat(dnstest.Option(8, 0, 1, 8, 0, 1), dnstest.Option(3), dnstest.Option(12, make([]byte, 20)...))
	l.expect(t, dial(), true, dnstest.WithOptions(good, subnet), good)

	// An allowed name gets no NXDOMAIN because of another query.
	answered := dial()
	l.expect(t, answered, true, good)
	l.expect(t, answered, false, other)
	before := l.resolver.Received.Load()
	for c, queries := range map[net.Conn][][]byte{dial(): {good, other}, dial(): {other, good}, answered: {good}} {
		if _, err := dnstest.Ask(c, queries...); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("%q: got error %v, want a reset", queries, err)
		}
	}

	var clients sync.WaitGroup
	for want, q := range map[bool][]byte{true: dnstest.Framed(good), false: dnstest.Framed(other)} {
		for _, pieces := range [][][]byte{{q[:1], q[1:2], q[2:]}, {q[:2], q[2:]}, {q[:18], q[18:]}} {
			for _, noDelay := range []bool{false, true} {
				c := dial()
				_ = c.(*net.TCPConn).SetNoDelay(noDelay)
				clients.Go(func() {
					if got, err := dnstest.AskInPieces(c, 1, pieces...); got != want || err != nil {
						t.Errorf("%q, no delay %t: got answered %t, error %v; want %t", pieces, noDelay, got, err, want)
					}
				})
			}
		}
	}
	clients.Wait()
	if got := l.resolver.Received.Load() - before; got != 6 {
		t.Errorf("the resolver got %d queries, want the 6 allowed ones", got)
	}
}

func TestQueryFilterReadsLongNames(t *testing.T) {
	l := newQueryLab(t)
	l.restrict(t, policy.Enforce, testPatterns...)
	for _, server := range l.servers {
		udp := dnstest.Dial(t, l.path, "udp", server)
		for size := 200; size <= 253; size++ {
			for want, domain := range map[bool]string{true: ".cluster.local", false: ".cluster.locax"} {
				name := strings.Repeat("a.", 90) + strings.Repeat("b", size-180-len(domain)) + domain
				l.expect(t, udp, want, dnstest.Query(name, true))
				l.expect(t, dnstest.Dial(t, l.path, "tcp", server), want, dnstest.Query(name, false))
			}
		}
	}
}

// padded returns a query of some size.
func padded(name string, size int) []byte {
	const overhead = 15 // the OPT record and the option's header
	q := dnstest.Query(name, false)
	return dnstest.WithOptions(q, dnstest.Option(12, make([]byte, size-len(q)-overhead)...))
}

func TestQueryFilterReadsLongQueries(t *testing.T) {
	l := newQueryLab(t)
	l.aliases = []string{"edge.provider.example"}
	l.restrict(t, policy.Enforce, testPatterns...)
	overUDP, overTCP := longestQueries(t)
	const longestEverywhere = 308

	for _, server := range l.servers {
		udp := dnstest.Dial(t, l.path, "udp", server)
		for name, want := range map[string]bool{"example.com": true, l.aliases[0]: true, "example.net": false} {
			for size := 256; size <= overTCP; size += 13 {
				l.expect(t, udp, want, padded(name, size))
				l.expect(t, dnstest.Dial(t, l.path, "tcp", server), want, padded(name, size))
			}
			l.expect(t, udp, want, padded(name, overUDP))
		}
		if overUDP == longestEverywhere {
			l.expect(t, udp, false, padded("example.com", overUDP+1))
			continue
		}

		l.expect(t, udp, true, padded("example.com", 4000)) // in fragments
		longest := dnstest.Query(strings.Repeat("a.", 119)+"b.cluster.local", true)
		l.expect(t, dnstest.Dial(t, l.path, "tcp", server), true, longest, longest)
	}
}

// A long packet can become several queries, wherever they begin.
func TestQueryFilterFindsQueriesInLongPackets(t *testing.T) {
	l := newQueryLab(t)
	l.aliases = []string{"edge.provider.example"}
	l.restrict(t, policy.Enforce, testPatterns...)
	good, other := dnstest.Query("example.com", false), dnstest.Query("example.net", false)

	for _, name := range []string{"example.com", l.aliases[0]} {
		for size := 260; size < 1450; size += 7 {
			first := padded(name, size)
			udp := dnstest.Dial(t, l.path, "udp", l.servers[0]).(*net.UDPConn)
			control := make([]byte, unix.CmsgSpace(2))
			header := (*unix.Cmsghdr)(unsafe.Pointer(&control[0]))
			header.Level, header.Type = unix.SOL_UDP, unix.UDP_SEGMENT
			header.SetLen(unix.CmsgLen(2))
			binary.NativeEndian.PutUint16(control[unix.CmsgLen(0):], uint16(size))
			if _, _, err := udp.WriteMsgUDP(slices.Concat(first, other), control, nil); err != nil {
				t.Fatal(err)
			}
			udp.Close()

			if size > 1380 {
				continue // the stream would have two segments, of which the first is allowed
			}
			tcp := dnstest.Dial(t, l.path, "tcp", l.servers[0])
			if answered, err := dnstest.Ask(tcp, first, other); answered || (size > 300 && !errors.Is(err, unix.ECONNRESET)) {
				t.Fatalf("after %d bytes for %s: got answered %t, error %v; want a reset", size, name, answered, err)
			}
			tcp.Close()
		}
	}
	l.expect(t, dnstest.Dial(t, l.path, "udp", l.servers[0]), true, good)
	if got := l.resolver.Received.Load(); got != 1 {
		t.Errorf("the resolver got %d queries, want only the last", got)
	}
}

func TestQueryFilterStopsMalformedQueries(t *testing.T) {
	l := newQueryLab(t)
	l.restrict(t, policy.Enforce, testPatterns...)
	good, other := dnstest.Query("example.com", false), dnstest.Query("example.net", false)
	with := func(at int, value byte) []byte { return slices.Replace(slices.Clone(good), at, at+1, value) }
	messages := [][]byte{
		with(2, 0x81), with(2, 0x28), with(5, 2), with(7, 1), with(11, 9), with(12, 0xc0),
		slices.Concat(good, other),
		slices.Concat(dnstest.Query("example.com", true), other),
		dnstest.Query(string(other)+".cluster.local", false),
		slices.Concat(dnstest.Query("example.com", true), make([]byte, 400), other),
		padded("example.net", 4000),
	}
	for n := range good {
		messages = append(messages, good[:n])
	}

	for i, server := range l.servers {
		c := dnstest.Dial(t, l.path, "udp", server)
		for _, m := range messages {
			if _, err := c.Write(m); err != nil {
				t.Fatal(err)
			}
		}
		longest := strings.Repeat("a.", 96) + "b.cluster.local"
		l.expect(t, dnstest.Dial(t, l.path, "udp", server), true, dnstest.Query(longest[2:], true))
		if got := l.resolver.Received.Load(); got != int64(i+1) {
			t.Errorf("the resolver got %d messages, want only the %d valid ones", got, i+1)
		}
	}
}

func TestQueryFilterSeesPacketSockets(t *testing.T) {
	for _, detour := range []Detour{NoDetour, ToBridge} {
		l := newQueryLab(t)
		if detour != NoDetour {
			l.useFallback(t, detour)
		}
		l.restrict(t, policy.Enforce, testPatterns...)
		fd := l.sniffer(t)
		eth0 := &unix.SockaddrLinklayer{Ifindex: hostIndex(t, &testNode{path: l.path}, l.ifc.Name)}
		for _, name := range []string{"example.net", "example.org", "example.com"} {
			ip := kerneltest.IPv4(layers.IPProtocolUDP)
			ip.SrcIP, ip.DstIP = l.v4.AsSlice(), l.servers[0].Addr().AsSlice()
			udp := &layers.UDP{SrcPort: 40000, DstPort: 53}
			_ = udp.SetNetworkLayerForChecksum(ip)
			ether := &layers.Ethernet{SrcMAC: l.ifc.MAC, DstMAC: l.bridgeMAC(t), EthernetType: layers.EthernetTypeIPv4}
			frame := forger{t: t}.build(ether, ip, udp, gopacket.Payload(dnstest.Query(name, false)))
			if err := unix.Sendto(fd, frame, 0, eth0); err != nil {
				t.Fatal(err)
			}
		}
		_, err := dnstest.Ask(dnstest.Dial(t, l.path, "udp", l.servers[0]), dnstest.Query("example.com", false))
		if got := l.resolver.Received.Load(); got != 2 || err != nil {
			t.Errorf("detour %d: the resolver got %d queries (%v), want the 2 allowed ones", detour, got, err)
		}
	}
}

func (l *queryLab) bridgeMAC(t *testing.T) net.HardwareAddr {
	mac, err := net.ParseMAC(strings.TrimSpace(kerneltest.In(t, l.node.path, "cat", "/sys/class/net/br0/address")))
	if err != nil {
		t.Fatal(err)
	}
	return mac
}

func TestQueryFilterChangesUnderTraffic(t *testing.T) {
	t.Run("on the node", func(t *testing.T) { newQueryLab(t).changeUnderTraffic(t) })
	t.Run("in the namespace", func(t *testing.T) {
		l := newQueryLab(t)
		l.unguarded()
		l.changeUnderTraffic(t)
	})
}

func TestRemovedQueryFilterDeniesNothing(t *testing.T) {
	l := newQueryLab(t)
	l.unguarded()
	l.restrict(t, policy.Enforce)
	c := dnstest.Dial(t, l.path, "udp", l.servers[0])
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer cancel()
	traffic.Go(func() {
		if err := dnstest.AskUntil(ctx, c, map[string]bool{"api.example.com": true}); err != nil {
			t.Error(err)
		}
	})

	for range 10 {
		l.restrict(t, policy.Enforce, testPatterns...)
		l.restrict(t, policy.Enforce)
	}
}

func (l *queryLab) changeUnderTraffic(t *testing.T) {
	l.restrict(t, policy.Enforce, testPatterns...)
	c := dnstest.Dial(t, l.path, "udp", l.servers[0])
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var traffic sync.WaitGroup
	defer traffic.Wait()
	defer cancel()
	traffic.Go(func() {
		for ctx.Err() == nil {
			for name, want := range map[string]bool{"api.example.com": true, "api.example.net": false} {
				if got, err := dnstest.Ask(c, dnstest.Query(name, false)); got != want || err != nil {
					t.Errorf("%s: got answered %t, error %v; want %t", name, got, err, want)
					return
				}
			}
		}
	})
	for i := range 10 {
		l.restrict(t, policy.Enforce, strings.Repeat("a", i+1)+".example", "api.example.com")
	}
	cancel()
	traffic.Wait()

	// The filter outlasts its daemon. The next daemon removes it if the policy is gone.
	other := dnstest.Query("example.net", false)
	l.close(t)
	l.expect(t, c, false, other)
	l.open(t)
	l.restrict(t, policy.Enforce)
	l.expect(t, c, true, other)
	l.restrict(t, policy.AlertMode, testPatterns...)
	l.expect(t, c, true, other)
}

// Some kernels forbid rewriting packets in a namespace that a user namespace owns. The check must predict what Apply does.
func TestQueryFilterInUserNamespace(t *testing.T) {
	roottest.Need(t)
	owner := exec.Command("cat")
	owner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNET}
	input, err := owner.StdinPipe()
	if err = errors.Join(err, owner.Start()); err != nil {
		t.Fatal(err)
	}
	defer owner.Wait()
	defer input.Close()
	path := fmt.Sprintf("/proc/%d/ns/net", owner.Process.Pid)

	guarded := []Interface{{Name: "eth0", Host: "veth0", MAC: make(net.HardwareAddr, 6)}}
	if err := CheckQueryFilter(path, guarded, false); err != nil {
		t.Errorf("with a guard that answers: got %v, want no error", err)
	}
	predicted := CheckQueryFilter(path, nil, false)
	if rules, err := exec.Command("nsenter", "--net="+path, "nft", "list", "ruleset").Output(); len(rules) > 0 || err != nil {
		t.Errorf("after the check: got rules %q, error %v; want neither", rules, err)
	}

	ns, err := Open(Config{NetNS: path, Node: newTestNode(t).path})
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	filter, err := NewQueryFilter(testPatterns, false)
	if err != nil {
		t.Fatal(err)
	}
	_, err = ns.Apply(Compile(Spec{Mode: policy.Enforce, Queries: filter}))
	if (err == nil) != (predicted == nil) || (predicted != nil && !errors.Is(predicted, errors.ErrUnsupported)) {
		t.Errorf("the check returned %v, but Apply %v", predicted, err)
	}
}
