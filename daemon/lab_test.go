package daemon

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/kmod"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/tcptest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// The tests' world: a namespace that plays the node, with a bridge; pods are namespaces with a veth
// to that bridge; the daemon is a process of its own in the node's namespace, so that it can be
// killed like one.
//
//	machine ── (untouched)
//	node    ── br0 10.88.0.1/24 fd00:88::1/64 ── veth ── pod (10.88.0.N, fd00:88::N)
//	           bulkheadd

func TestMain(m *testing.M) {
	if file := os.Getenv(daemonEnv); file != "" {
		beDaemon(file)
	}
	if path := os.Getenv(foreignOwnerEnv); path != "" {
		holdTable(path)
	}
	os.Exit(m.Run())
}

// node is a namespace that plays the node.
type node struct {
	within  []string // a command that runs the daemon as its last arguments
	program string   // a bulkheadd to run instead of this code
	t       *testing.T
	name    string
	dir     string
	ns      vnetns.NsHandle
	nl      *netlink.Handle
	mu      sync.Mutex
	count   int
	block   byte // its pods are 10.88.BLOCK.N and fd00:88:0:BLOCK::N
}

var nodes struct {
	sync.Mutex
	n int
}

func newNode(t *testing.T) *node { return newNodeAt(t, 0) }

// newNodeAt makes one of several nodes, with pods of its own block.
func newNodeAt(t *testing.T, block byte) *node {
	t.Helper()
	roottest.Need(t)
	if err := kmod.LoadBridgeNetfilter(); err != nil {
		t.Fatal(err)
	}
	nodes.Lock()
	nodes.n++
	name := fmt.Sprintf("bhd%d-%d", os.Getpid(), nodes.n)
	nodes.Unlock()
	n := &node{t: t, name: name, dir: t.TempDir(), block: block}
	n.ns = n.namespace(name)
	var err error
	if n.nl, err = netlink.NewHandleAt(n.ns, unix.NETLINK_ROUTE); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.nl.Close)
	n.up("lo")
	bridge := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
	bridge.Name = "br0"
	// Without an address of its own, a bridge takes the lowest one of its ports, which outdates the neighbour caches.
	bridge.HardwareAddr = net.HardwareAddr{2, 0, 0, 0, 0xb0, 1}
	n.must(n.nl.LinkAdd(bridge))
	n.addr("br0", n.v4(1).String()+"/24")
	n.addr("br0", n.v6(1).String()+"/64")
	// The kernel would add this address some time after the first pod, which changes the rules in the middle of a test.
	n.addr("br0", "fe80::ff:fe00:b001/64")
	n.up("br0")
	for _, d := range []string{"policies", "inventory"} {
		n.must(os.Mkdir(filepath.Join(n.dir, d), 0o755))
	}
	return n
}

// namespace makes a named namespace that ends with the test.
func (n *node) namespace(name string) vnetns.NsHandle {
	n.t.Helper()
	if out, err := exec.Command("ip", "netns", "add", name).CombinedOutput(); err != nil {
		n.t.Fatalf("ip netns add %s: %v %s", name, err, out)
	}
	h, err := vnetns.GetFromName(name)
	n.must(err)
	n.mu.Lock()
	shown := n.count <= 10
	n.mu.Unlock()
	n.t.Cleanup(func() {
		if n.t.Failed() && shown {
			rules, _ := exec.Command("ip", "netns", "exec", name, "nft", "list", "ruleset").CombinedOutput()
			n.t.Logf("rules and counters in %s:\n%.20000s", name, rules)
		}
		h.Close()
		// The test may have removed it already.
		_ = exec.Command("ip", "netns", "del", name).Run()
	})
	return h
}

func (n *node) v4(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 88, n.block, byte(i)}) }

func (n *node) v6(i int) netip.Addr {
	return netip.AddrFrom16([16]byte{0: 0xfd, 3: 0x88, 7: n.block, 15: byte(i)})
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) up(link string) { upIn(n.t, n.nl, link) }

func (n *node) addr(link, addr string) { addrIn(n.t, n.nl, link, addr) }

func upIn(t *testing.T, h *netlink.Handle, name string) {
	t.Helper()
	l, err := h.LinkByName(name)
	if err == nil {
		err = h.LinkSetUp(l)
	}
	if err != nil {
		t.Fatalf("%s up: %v", name, err)
	}
}

func addrIn(t *testing.T, h *netlink.Handle, name, addr string) {
	t.Helper()
	l, err := h.LinkByName(name)
	if err != nil {
		t.Fatal(err)
	}
	a, err := netlink.ParseAddr(addr)
	if err != nil {
		t.Fatal(err)
	}
	a.Flags = unix.IFA_F_NODAD
	if err := h.AddrAdd(l, a); err != nil {
		t.Fatalf("%s %s: %v", name, addr, err)
	}
}

// pod is a namespace with a veth to the node's bridge.
type pod struct {
	n        *node
	id, name string // container id; pod name
	ns       vnetns.NsHandle
	nsName   string
	host     string
	v4, v6   netip.Addr
}

func (n *node) pod(name string) *pod { return n.podAt(name, netip.Addr{}, netip.Addr{}) }

// podAt makes a pod with addresses that another one had; without, they are its own.
func (n *node) podAt(name string, v4, v6 netip.Addr) *pod {
	n.t.Helper()
	n.mu.Lock()
	n.count++
	i := n.count
	n.mu.Unlock()
	p := &pod{n: n, name: name, id: fmt.Sprintf("%s-%d", name, i), nsName: fmt.Sprintf("%s-%d", n.name, i), host: fmt.Sprintf("veth%d", i)}
	p.ns = n.namespace(p.nsName)
	if p.v4, p.v6 = v4, v6; !v4.IsValid() {
		p.v4, p.v6 = n.v4(1+i), n.v6(1+i)
	}
	p.wire("eth0", p.host, p.v4, p.v6)
	h := p.handle()
	defer h.Close()
	upIn(n.t, h, "lo")
	return p
}

func (p *pod) handle() *netlink.Handle {
	h, err := netlink.NewHandleAt(p.ns, unix.NETLINK_ROUTE)
	p.n.must(err)
	return h
}

// wire adds an interface to the pod with its other end on the bridge.
func (p *pod) wire(name, host string, v4, v6 netip.Addr) {
	p.n.t.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = host
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: name, PeerNamespace: netlink.NsFd(p.ns)}
	p.n.must(p.n.nl.LinkAdd(veth))
	l, err := p.n.nl.LinkByName(host)
	p.n.must(err)
	br, err := p.n.nl.LinkByName("br0")
	p.n.must(err)
	p.n.must(p.n.nl.LinkSetMaster(l, br))
	p.n.up(host)
	h := p.handle()
	defer h.Close()
	addrIn(p.n.t, h, name, v4.String()+"/24")
	addrIn(p.n.t, h, name, v6.String()+"/64")
	upIn(p.n.t, h, name)
}

func (p *pod) path() string { return "/run/netns/" + p.nsName }

// request is the ADD that the plugin would send.
func (p *pod) request(command string) api.CNIRequest {
	return api.CNIRequest{
		Command: command, ContainerID: p.id, NetNS: p.path(), IfName: "eth0", Network: "pods",
		Args: map[string]string{"K8S_POD_NAMESPACE": "shop", "K8S_POD_NAME": p.name},
		Interfaces: []api.CNIInterface{{Name: "eth0", Host: p.host, Addrs: []string{p.v4.String() + "/24", p.v6.String() + "/64"},
			Gateways: []string{p.n.v4(1).String(), p.n.v6(1).String()}}},
		Labels: map[string]string{"app": strings.TrimRight(p.name, "-0123456789")},
	}
}

// in runs f in a namespace, on a thread of its own; sockets that f opens stay there.
func in(ns vnetns.NsHandle, f func() error) error {
	return netns.Enter(fmt.Sprintf("/proc/self/fd/%d", ns), f)
}

// serve answers every TCP connection and UDP datagram on port with the pod's name, until the test ends.
func (p *pod) serve(port int) {
	p.n.t.Helper()
	var l net.Listener
	var u net.PacketConn
	p.n.must(in(p.ns, func() (err error) {
		if l, err = net.Listen("tcp", fmt.Sprintf(":%d", port)); err == nil {
			u, err = net.ListenPacket("udp", fmt.Sprintf(":%d", port))
		}
		return err
	}))
	p.n.t.Cleanup(func() { l.Close(); u.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				fmt.Fprintln(c, p.name)
				_, _ = io.Copy(c, c) // an echo, for connections that stay
			}()
		}
	}()
	go func() {
		buf := make([]byte, 2048)
		for {
			k, from, err := u.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = u.WriteTo(buf[:k], from)
		}
	}()
}

// dial opens a TCP connection from the pod, whose first packet must be answered, and reads the greeting.
func (p *pod) dial(to netip.Addr, port int) (net.Conn, error) {
	var c net.Conn
	err := in(p.ns, func() (err error) {
		c, err = tcptest.Dial(netip.AddrPortFrom(to, uint16(port)).String(), nil)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := c.SetDeadline(soon()); err != nil {
		return nil, err
	}
	if _, err := c.Read(make([]byte, 256)); err != nil {
		c.Close()
		return nil, err
	}
	return c, c.SetDeadline(time.Time{})
}

// reaches says whether a TCP connection works.
func (p *pod) reaches(to netip.Addr, port int) error {
	c, err := p.dial(to, port)
	if err != nil {
		return err
	}
	return c.Close()
}

// knock sends the first packet of a TCP connection, and says whether it is answered at once.
func (p *pod) knock(to netip.Addr, port int) error {
	return in(p.ns, func() error { return tcptest.Knock(netip.AddrPortFrom(to, uint16(port))) })
}

// isDenied is nil while the pod does not reach an address.
func (p *pod) isDenied(to netip.Addr, port int) error {
	if p.reaches(to, port) != nil {
		return nil
	}
	return fmt.Errorf("%s reaches %s port %d", p.name, to, port)
}

// verifies sends a datagram and wants it back before a deadline.
func (p *pod) verifies(to netip.Addr, port int, until time.Time) error {
	return in(p.ns, func() error {
		c, err := net.Dial("udp", netip.AddrPortFrom(to, uint16(port)).String())
		if err != nil {
			return err
		}
		defer c.Close()
		if err := c.SetDeadline(until); err != nil {
			return err
		}
		if _, err := c.Write([]byte("x")); err != nil {
			return err
		}
		_, err = c.Read(make([]byte, 16))
		return err
	})
}

// soon is when a test gives up to wait for what must come: not before a busy disk or processor has let it.
func soon() time.Time { return time.Now().Add(2 * time.Minute) }

// silence is how long a test waits for what must not come.
func silence() time.Time { return time.Now().Add(500 * time.Millisecond) }

var eventually = wait.For

// reachFrom connects from the namespace of the calling thread, as a probe does.
func reachFrom(p *pod) error {
	c, err := tcptest.Dial(netip.AddrPortFrom(p.v4, 8080).String(), nil)
	if err != nil {
		return err
	}
	return c.Close()
}

var mustAddr = netip.MustParseAddr

// route makes the node's bridge a pod's way to everywhere.
func route(t *testing.T, h *netlink.Handle, via string) {
	t.Helper()
	if err := h.RouteAdd(&netlink.Route{Gw: net.ParseIP(via)}); err != nil {
		t.Fatal(err)
	}
}

// nat makes the node translate a Service's address, as kube-proxy would.
func (n *node) nat(family, vip string, port int, to string, toPort int) {
	n.t.Helper()
	rules := fmt.Sprintf("table %s nat { chain pre { type nat hook prerouting priority dstnat; %s daddr %s tcp dport %d dnat to %s:%d; }\n}", family, family, vip, port, to, toPort)
	cmd := exec.Command("nsenter", "--net=/run/netns/"+n.name, "sh", "-c",
		// The answer goes from pod to pod over the bridge, and must meet the translation all the same.
		"echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/bridge/bridge-nf-call-iptables; nft -f -")
	cmd.Stdin = strings.NewReader(rules)
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("nat: %v %s", err, out)
	}
}
