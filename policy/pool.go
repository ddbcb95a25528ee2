package policy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"weak"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// parallelCompilations limits the concurrent full compilations of a Pool. Each needs about 1 KiB of
// temporary memory per peer.
const parallelCompilations = 2

// Pool lets the compilers of a node share their work. Workloads that have the same rules in a direction form a class.
// The class's side is compiled and updated once, for a representative workload without addresses. Each workload's side
// differs from it only at the addresses of the workload and of its Services, and shares the memory of all other
// entries.
//
// A Pool is safe for concurrent use. All views must come from one index.
type Pool struct {
	slots chan struct{}

	mu      sync.Mutex
	classes map[string]weak.Pointer[class] // weak, so that a class is freed with its last compiler
	sweepAt int                            // the size of classes at which freed classes are deleted from it
}

// NewPool creates a Pool.
func NewPool() *Pool {
	return &Pool{slots: make(chan struct{}, parallelCompilations), classes: map[string]weak.Pointer[class]{}}
}

// Compiler returns a compiler for one workload.
func (p *Pool) Compiler() *Compiler { return &Compiler{pool: p} }

// compile compiles a side in full. p may be nil.
func (p *Pool) compile(v *identity.View, w *identity.Workload, l *orderedRules) *compiledSide {
	if p != nil && !l.noPolicy {
		p.slots <- struct{}{}
		defer func() { <-p.slots }()
	}
	return compileSide(v, w, l)
}

// classOf returns the class of one side of a workload, or nil if p is nil or the side has no rules.
func (p *Pool) classOf(v *identity.View, w *identity.Workload, l *orderedRules) *class {
	if p == nil || l.noPolicy {
		return nil
	}
	replica := l.replica(v, w)
	key := l.classKey(replica)
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.classes[key].Value(); c != nil {
		return c
	}
	if len(p.classes) >= p.sweepAt {
		maps.DeleteFunc(p.classes, func(_ string, c weak.Pointer[class]) bool { return c.Value() == nil })
		p.sweepAt = 64 + 2*len(p.classes)
	}
	c := &class{pool: p, rules: *l, replica: replica}
	p.classes[key] = weak.Make(c)
	return c
}

// replica returns the representative of w's class: a workload without addresses that has only those
// properties of w that the rules depend on.
func (l *orderedRules) replica(v *identity.View, w *identity.Workload) *identity.Workload {
	out := &identity.Workload{Networks: w.Networks}
	if !v.IsHere(w) {
		out.Node = w.Node
	}
	if l.dir == Egress || l.hasPeer((*peer).isDNS) {
		out.Resolvers = w.Resolvers
	}
	if out.Resolvers == nil && w.ResolversKnown() {
		out.Resolvers = []netip.Addr{} // not nil, so that the resolvers of the replica count as known too
	}
	if l.hasPeer((*peer).followsSubject) {
		out.Namespace = w.Namespace
	}
	l.each(func(r *rule, _ bool, _ int32) {
		for _, port := range r.ports {
			for _, declared := range w.Ports {
				if l.dir == Ingress && port.name != "" && port.name == declared.Name && !slices.Contains(out.Ports, declared) {
					out.Ports = append(out.Ports, declared)
				}
			}
		}
	})
	return out
}

// classKey returns the map key of a class. It identifies rules by their pointers, which cannot be reused while a class
// refers to them.
func (l *orderedRules) classKey(replica *identity.Workload) string {
	var b strings.Builder
	networks := slices.Compact(slices.Sorted(maps.Values(replica.Networks)))
	fmt.Fprintf(&b, "%d %q %q %q %#v", l.dir, replica.Namespace, replica.Node, networks, replica.Ports)
	fmt.Fprint(&b, replica.ResolversKnown(), replica.Resolvers)
	for _, c := range l.isolators {
		fmt.Fprintf(&b, " %p", c)
	}
	l.each(func(r *rule, _ bool, _ int32) { fmt.Fprintf(&b, " %p", r) })
	return b.String()
}

// class holds the compiled side that several workloads share.
type class struct {
	pool    *Pool
	rules   orderedRules
	replica *identity.Workload

	mu     sync.Mutex
	latest version
	// earlier is the previous version, for compilers whose view is older than the last full compilation.
	earlier version
}

// version is the side of a class in one view.
type version struct {
	view *identity.View // nil if there is no version
	side *compiledSide
}

// at returns the side in a view, which may be older than that of the last call.
func (c *class) at(v *identity.View) *compiledSide {
	c.mu.Lock()
	defer c.mu.Unlock()
	side, ok := c.latest.follow(v, c.replica)
	if c.latest.view != nil && v.Generation < c.latest.view.Generation { // an older view must not replace latest
		if !ok {
			side, ok = c.earlier.follow(v, c.replica)
		}
		if !ok {
			side = c.pool.compile(v, c.replica, &c.rules)
			c.earlier = version{v, side}
		}
		return side
	}
	if !ok {
		side = c.pool.compile(v, c.replica, &c.rules)
		if old := c.latest.side; old != nil && old.Side.Equal(side.Side) {
			side = side.with(old.Side)
		}
	}
	c.latest = version{v, side}
	c.earlier = version{}
	return side
}

func (x version) follow(v *identity.View, replica *identity.Workload) (*compiledSide, bool) {
	if x.view == nil {
		return nil, false
	}
	return x.side.follow(x.view, v, replica)
}

// skip records that the side is the same in the views from and to, and in all views between them.
func (c *class) skip(from, to *identity.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v := c.latest.view; v != nil && from.Generation <= v.Generation && v.Generation < to.Generation {
		c.latest.view = to
	}
}

func (c *class) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest = version{}
	c.earlier = version{}
}

// ownAddrs returns the sorted addresses at which the subject's side may differ from that of its class. before is the
// result for the earlier side.
func (p *patcher) ownAddrs(before []netip.Addr) []netip.Addr {
	v := p.view
	w := p.subject
	addrs := append(make([]netip.Addr, 0, len(before)), w.Addrs...)
	if p.side.orderedRules.dir == Ingress {
		addrs = append(addrs, v.ProxySources(w)...)
		for _, a := range identity.HairpinSources() {
			var differs bool
			if p.unchanged(a) {
				differs = slices.Contains(before, a)
			} else {
				differs = len(v.HairpinPorts(w, a)) > 0
			}
			if differs {
				addrs = append(addrs, a)
			}
		}
		return sortedAddrs(addrs)
	}
	if behindNodePort(v, w) {
		addrs = append(addrs, v.PortHosts(w)...)
	}
	for _, a := range w.Addrs {
		v.Fronts(identity.Single(a), func(key identity.VIPKey) { addrs = append(addrs, key.Addr) })
	}
	return sortedAddrs(addrs)
}
