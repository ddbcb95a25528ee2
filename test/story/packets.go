package story

import (
	"errors"
	"maps"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// The kernel completes a handshake over veths within the system call that starts it, so even on a busy machine a short
// wait shows that a call is blocked. Only a packet that should have passed gets the long wait, with retransmissions.
const (
	shortWait = 20 * time.Millisecond
	longWait  = 8 * time.Second
)

// aliasWait is how long Bulkhead holds a response until the targets of its aliases may be looked up. On a machine that is
// too busy for that, they follow later, also for the next responses.
const aliasWait = time.Second

// A probe is one connection, datagram or DNS query.
type probe struct {
	call     call
	from     *space
	source   netip.Addr // of an outside client
	to       netip.AddrPort
	query    []byte // nil for TCP
	expected bool
	opposite bool // see verdict.split
	backDoor bool // it only matters if it passes
	insists  bool // a query that is repeated after a negative answer
	once     bool // a query that is never repeated, and passes with any response

	viaService bool

	fd     int
	passed bool
}

// send makes calls with real packets, between several pods and over each family. For each call it returns whether it
// passed. If the paths disagree, the result is the one that the matrix does not expect.
func (w *world) send(calls []call, expected matrix) map[call]bool {
	passed := map[call]bool{}

	// A call to a name takes up to three rounds, and ends with the first that fails.
	for i, round := range []func(call) []*probe{w.queries, w.aliasQueries, w.connections} {
		var probes []*probe
		for _, c := range calls {
			if ok, tried := passed[c]; ok || !tried {
				probes = append(probes, round(c)...)
			}
		}
		for _, p := range probes {
			c := p.call
			if p.query != nil && c.byName() {
				c = c.lookup()
			}
			p.opposite = expected.verdicts[c].split && p.to.Addr().Is4() != w.newest(c.server).addrs[0].Is4()
			p.expected = (expected.verdicts[c].passes == yes) != p.opposite
			p.insists = p.expected && p.query != nil && i > 0 && w.overloaded
		}
		start := time.Now()
		sendProbes(probes)
		w.overloaded = w.overloaded || i == 0 && time.Since(start) >= aliasWait

		results := map[call]bool{}
		for _, p := range probes {
			if _, seen := results[p.call]; p.passed != p.expected && (p.passed || !p.backDoor) || !seen {
				results[p.call] = p.passed != p.opposite
			}
		}
		maps.Copy(passed, results)
	}
	return passed
}

// newest returns the pod of a service that started last.
func (w *world) newest(id string) *pod {
	pods := w.service(id).pods
	return pods[len(pods)-1]
}

func (w *world) queryFor(c call, name string) *probe {
	p := w.newest(c.client)
	return &probe{call: c, from: p.space, to: netip.AddrPortFrom(p.resolver, dnsPort), query: w.zone.query(name, p.service.cookie)}
}

// queries returns the DNS queries that a call begins with.
func (w *world) queries(c call) []*probe {
	if c.port == dnsPort {
		p := w.queryFor(c, outsideNames[0])
		p.to = netip.AddrPortFrom(netip.MustParseAddr(c.server), dnsPort)
		return []*probe{p}
	}
	if c.port == recursorPort {
		p := w.queryFor(c, outsideNames[0])
		p.to = netip.AddrPortFrom(w.newest(c.server).addrs[0], recursorPort)
		return []*probe{p}
	}
	if !isName(c.server) {
		return nil
	}

	out := []*probe{w.queryFor(c, c.server)}
	resolver := find(w.running(), func(s *service) bool { return s.resolves })
	if c.port == lookup && resolver != nil && resolver.id != c.client && out[0].to.Addr().String() == w.zone.family.dnsService {
		direct := w.queryFor(c, c.server) // as behind a load balancer in the socket layer
		direct.to, direct.backDoor = netip.AddrPortFrom(resolver.pods[0].addrs[0], w.resolverPort()), true
		out = append(out, direct)
	}
	return out
}

// aliasQueries returns the query for the target of an alias, which some resolver libraries send themselves.
func (w *world) aliasQueries(c call) []*probe {
	if _, canonical := w.zone.resolve(c.server); c.byName() && canonical != c.server {
		return []*probe{w.queryFor(c, canonical)}
	}
	return nil
}

// connections returns the TCP connections or the datagrams of a call.
func (w *world) connections(c call) (out []*probe) {
	add := func(from *space, source, to netip.Addr) {
		p := &probe{call: c, from: from, source: source, to: netip.AddrPortFrom(to, uint16(c.port))}
		if c.isEcho() {
			p.query = []byte("ping")
		}
		out = append(out, p)
	}
	client, server := w.service(c.client), w.service(c.server)

	switch {
	case c.isQuery():
	case isName(c.server):
		addr, _ := w.zone.resolve(c.server)
		add(w.newest(c.client).space, netip.Addr{}, addr)
	case server == nil:
		for _, p := range client.pods {
			add(p.space, netip.Addr{}, netip.MustParseAddr(c.server))
		}
	case client == nil:
		source := netip.MustParseAddr(c.client)
		for _, p := range server.pods {
			add(w.outside, source, find(p.addrs, func(a netip.Addr) bool { return a.Is4() == source.Is4() }))
		}
	default:
		for i := range max(len(client.pods), len(server.pods)) {
			for _, addr := range server.pods[i%len(server.pods)].addrs {
				add(client.pods[i%len(client.pods)].space, netip.Addr{}, addr)
			}
		}
		if server.isReachedByService(c) {
			add(w.newest(c.client).space, netip.Addr{}, server.clusterIP)
			out[len(out)-1].viaService = true
		}
	}
	return out
}

// sendProbes sends all probes concurrently, and records which were answered.
func sendProbes(probes []*probe) {
	if len(probes) == 0 {
		return
	}
	bySpace := map[*space][]*probe{}
	for _, p := range probes {
		bySpace[p.from] = append(bySpace[p.from], p)
	}
	for s, list := range bySpace {
		s.enter(func() (err error) {
			for _, p := range list {
				err = errors.Join(err, p.open())
			}
			return err
		})
	}
	for _, p := range probes {
		defer unix.Close(p.fd)
		p.transmit()
	}

	start, repeated := time.Now(), time.Now()
	for pending := probes; len(pending) > 0; {
		pending = collect(pending, shortWait)
		awaited := filter(pending, func(p *probe) bool { return p.expected && !p.backDoor })
		if waited := time.Since(start); waited > longWait || waited > shortWait && len(awaited) == 0 {
			return
		}
		if time.Since(repeated) > time.Second {
			repeated = time.Now()
			for _, p := range filter(awaited, func(p *probe) bool { return !p.once }) {
				p.transmit()
			}
		}
	}
}

// collect waits for the first answer, and returns the probes that got none.
func collect(probes []*probe, limit time.Duration) (pending []*probe) {
	fds := make([]unix.PollFd, len(probes))
	for i, p := range probes {
		fds[i] = unix.PollFd{Fd: int32(p.fd), Events: unix.POLLOUT}
		if p.query != nil {
			fds[i].Events = unix.POLLIN
		}
	}
	_, _ = unix.Poll(fds, int(limit.Milliseconds())) // after a signal, no probe is ready

	for i, p := range probes {
		switch {
		case fds[i].Revents == 0:
			pending = append(pending, p)
		case p.query != nil:
			response := make([]byte, 1500)
			n, err := unix.Read(p.fd, response)
			if p.passed = err == nil && (p.call.isEcho() || p.once || hasRecords(response[:n])); !p.passed && p.insists {
				pending = append(pending, p)
			}
		default:
			code, err := unix.GetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_ERROR)
			_, unconnected := unix.Getpeername(p.fd)
			p.passed = err == nil && code == 0 && unconnected == nil
		}
	}
	return pending
}

// open creates the probe's socket in the namespace of the calling thread.
func (p *probe) open() (err error) {
	domain, kind := unix.AF_INET6, unix.SOCK_STREAM
	if p.to.Addr().Is4() {
		domain = unix.AF_INET
	}
	if p.query != nil {
		kind = unix.SOCK_DGRAM
	}
	if p.fd, err = unix.Socket(domain, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0); err != nil {
		return err
	}
	p.limitPorts()
	if !p.source.IsValid() {
		return nil
	}
	return unix.Bind(p.fd, sockaddr(netip.AddrPortFrom(p.source, 0)))
}

// limitPorts gives the calls to Services other local ports than direct calls. A BPF datapath keeps the client's port, so
// two connections could look the same to a backend, and reset each other.
func (p *probe) limitPorts() {
	const size = 14000
	first := uint32(32768)
	if p.viaService {
		first += size
	}
	ports := (first+size-1)<<16 | first
	_ = unix.SetsockoptInt(p.fd, unix.IPPROTO_IP, unix.IP_LOCAL_PORT_RANGE, int(ports)) // a kernel without it has no such datapath
}

// transmit starts the connection, or sends the query. An error shows as a missing answer.
func (p *probe) transmit() {
	_ = unix.Connect(p.fd, sockaddr(p.to))
	if p.query != nil {
		_, _ = unix.Write(p.fd, p.query)
	}
}

func sockaddr(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}
