package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/netns"
)

// tally counts calls by edge.
type tally struct {
	mu            sync.Mutex
	tries, broken map[*Edge]int
	last          map[*Edge]error
	calls         int
}

func newTally() *tally {
	return &tally{tries: map[*Edge]int{}, broken: map[*Edge]int{}, last: map[*Edge]error{}}
}

func (t *tally) note(e *Edge, err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls++
	t.tries[e]++
	if err != nil {
		t.broken[e]++
		t.last[e] = err
	}
	return err
}

// dial connects from a namespace, from an address of it where src is given.
func dial(ns, src, proto, to string, timeout time.Duration) (c net.Conn, err error) {
	d := net.Dialer{Timeout: timeout}
	d.SetMultipathTCP(false)
	network := "tcp4"
	if proto == "UDP" {
		network = "udp4"
		if src != "" {
			d.LocalAddr = &net.UDPAddr{IP: net.ParseIP(src)}
		}
	} else if src != "" {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(src)}
	}
	err = netns.Enter("/run/netns/"+ns, func() error { c, err = d.Dial(network, to); return err })
	return c, err
}

func ask(c net.Conn, timeout time.Duration) error {
	buf := make([]byte, 64)
	var err error
	for range 2 {
		if err = c.SetDeadline(time.Now().Add(timeout / 2)); err != nil {
			return err
		}
		if _, err = c.Write([]byte("question\n")); err != nil {
			return err
		}
		if _, err = c.Read(buf); err == nil {
			return nil
		}
		if c.RemoteAddr().Network() != "udp" {
			return err
		}
	}
	return err
}

// patience is how long a call may take. A machine that others keep busy needs more than a moment.
const patience = 4 * time.Second

func once(netns, src, proto, to string) error {
	c, err := dial(netns, src, proto, to, patience)
	if err != nil {
		return err
	}
	defer c.Close()
	return ask(c, patience)
}

// address finds where a client of an edge dials: by name through its Service where it can.
func (w *testbed) address(p *pod, e *Edge) (string, error) {
	asks := p != nil && w.g.asksDNS(p.svc.Name)
	if x := w.g.external(e.To); x != nil {
		if x.Address == "node" {
			return fmt.Sprintf("%s:%d", w.nodeAddr, e.Port), nil
		}
		ip := x.pool[rand.IntN(len(x.pool))]
		if asks && x.DNS != "" {
			var err error
			if ip, err = w.lookup(p, x.DNS); err != nil {
				return "", err
			}
		}
		return fmt.Sprintf("%s:%d", ip, e.Port), nil
	}
	s := w.g.Service(e.To)
	if v := s.vip(e.Port, e.Protocol); v != nil && p != nil {
		if asks && e.App != "dns" {
			if _, err := w.lookup(p, v.Name+"."+s.Namespace+".svc.cluster.local"); err != nil {
				return "", err
			}
		}
		return fmt.Sprintf("%s:%d", v.addr, v.Port), nil
	}
	pods := w.of(s)
	if len(pods) == 0 {
		return "", errors.New("nobody there")
	}
	return fmt.Sprintf("%s:%d", pods[rand.IntN(len(pods))].ip, e.Port), nil
}

// call makes one true connection; p is nil for the node and the world.
func (w *testbed) call(p *pod, e *Edge) error {
	if e.App == "dns" && p != nil {
		_, err := w.lookup(p, "kubernetes.default.svc.cluster.local")
		return err
	}
	to, err := w.address(p, e)
	if err != nil {
		return err
	}
	netns, src := w.place(p, e)
	return once(netns, src, e.Protocol, to)
}

func (w *testbed) place(p *pod, e *Edge) (netns, src string) {
	switch {
	case p != nil:
		return p.netns, ""
	case e.From == "node":
		return w.nodeNS, ""
	}
	return w.outside, shoppers[rand.IntN(len(shoppers))]
}

// begin lets everybody work until ctx ends.
func (w *testbed) begin(ctx context.Context, learn time.Duration) {
	w.traffic, w.learn = ctx, learn
	for _, from := range []string{"node", "world"} {
		for i, e := range w.g.of(from) {
			go w.repeat(ctx, nil, e, w.pace(e, i))
		}
	}
	w.mu.RLock()
	pods := append([]*pod(nil), w.pods...)
	w.mu.RUnlock()
	for _, p := range pods {
		w.work(p)
	}
	for _, e := range w.g.Edges { // rare things happen once or twice, somewhere
		if e.When != "rare" || e.silent || w.g.Service(e.From) == nil {
			continue
		}
		for range 1 + rand.IntN(2) {
			go func() {
				if !sleep(ctx, learn/10+time.Duration(rand.Int64N(int64(learn*7/10)))) {
					return
				}
				if pods := w.of(w.g.Service(e.From)); len(pods) > 0 {
					_ = w.stats.note(e, w.call(pods[rand.IntN(len(pods))], e))
				}
			}()
		}
	}
}

// pace: a few edges are hot, most are not; in all some 60 connections a second at most.
func (w *testbed) pace(e *Edge, i int) time.Duration {
	if i == 0 && e.App != "dns" && e.From != "node" && (len(e.To)+len(e.From))%5 == 0 {
		return 300 * time.Millisecond
	}
	return max(3*time.Second, time.Duration(len(w.g.Edges))*2*time.Second/60)
}

// work starts what a pod does.
func (w *testbed) work(p *pod) {
	ctx, stop := context.WithCancel(w.traffic)
	p.stop = stop
	for i, e := range w.g.of(p.svc.Name) {
		switch {
		case e.Held:
			go w.hold(ctx, p, e)
		case e.When == "start":
			go func() {
				for try := 0; try < 5 && sleep(ctx, time.Duration(try)*time.Second+time.Duration(rand.Int64N(1e9))); try++ {
					if w.stats.note(e, w.call(p, e)) == nil {
						return
					}
				}
			}()
		case e.When == "steady":
			go w.repeat(ctx, p, e, w.pace(e, i))
		}
	}
}

func (w *testbed) repeat(ctx context.Context, p *pod, e *Edge, every time.Duration) {
	for sleep(ctx, every/2+time.Duration(rand.Int64N(int64(every)))) {
		if err := w.call(p, e); ctx.Err() == nil {
			_ = w.stats.note(e, err)
		}
	}
}

// hold keeps one connection and uses it.
func (w *testbed) hold(ctx context.Context, p *pod, e *Edge) {
	for sleep(ctx, time.Duration(rand.Int64N(1e9))) {
		to, err := w.address(p, e)
		var c net.Conn
		if err == nil {
			c, err = dial(p.netns, "", e.Protocol, to, patience)
		}
		if ctx.Err() != nil {
			return
		}
		_ = w.stats.note(e, err)
		if err != nil {
			continue
		}
		for err = nil; err == nil && sleep(ctx, 3*time.Second); {
			err = ask(c, patience)
		}
		c.Close()
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// lookup asks the cluster's resolver for an address, from a pod.
func (w *testbed) lookup(p *pod, name string) (string, error) {
	return lookup(p.netns, resolver+":53", name)
}

func lookup(netns, server, name string) (string, error) {
	q := dnsmessage.Message{Header: dnsmessage.Header{ID: uint16(rand.Uint32()), RecursionDesired: true},
		Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name + "."), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}}}
	msg, err := q.Pack()
	if err != nil {
		return "", err
	}
	c, err := dial(netns, "", "UDP", server, patience)
	if err != nil {
		return "", err
	}
	defer c.Close()
	buf := make([]byte, 2048)
	for range 3 {
		if _, err = c.Write(msg); err != nil {
			return "", err
		}
		_ = c.SetReadDeadline(time.Now().Add(time.Second))
		var n int
		if n, err = c.Read(buf); err != nil {
			continue
		}
		var m dnsmessage.Message
		if err := m.Unpack(buf[:n]); err != nil {
			return "", err
		}
		for _, a := range m.Answers {
			if r, ok := a.Body.(*dnsmessage.AResource); ok {
				return netip.AddrFrom4(r.A).String(), nil
			}
		}
		return "", fmt.Errorf("%s: no such name", name)
	}
	return "", fmt.Errorf("lookup %s: %w", name, err)
}

// answer is the cluster's DNS: Services, outside names, and nothing else.
func (w *testbed) answer(query []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(query) != nil || len(m.Questions) != 1 {
		return nil
	}
	q := m.Questions[0]
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	name := strings.TrimSuffix(q.Name.String(), ".")
	ip := ""
	if name == "kubernetes.default.svc.cluster.local" {
		ip = "10.96.0.1"
	}
	for _, x := range w.g.External {
		if x.DNS == name && len(x.pool) > 0 {
			ip = x.pool[rand.IntN(len(x.pool))]
		}
	}
	for _, s := range w.g.Services {
		for _, v := range s.VIPs {
			if v.Name+"."+s.Namespace+".svc.cluster.local" == name {
				ip = v.addr
			}
		}
	}
	if ip == "" {
		m.RCode = dnsmessage.RCodeNameError
	} else {
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class, TTL: 5},
			Body: &dnsmessage.AResource{A: netip.MustParseAddr(ip).As4()}}}
	}
	out, err := m.Pack()
	if err != nil {
		return nil
	}
	return out
}
