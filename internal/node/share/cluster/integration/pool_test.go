// Package integration runs the members of a Kubernetes cluster in one process, with a simulated network and clock.
package integration

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

const gossipPort = 7946

// pool is a cluster of two nodes that stay, and of workers that come and go.
type pool struct {
	t          *testing.T
	network    network
	kubeconfig string
	objects    map[string]*live.Object // of the API server, by kind and key
	running    []*machine
	stable     []*machine
	made       int // the number of machines so far
}

// machine is one installation of a node.
type machine struct {
	*node.Node
	name    string
	uid     string // of its Node object
	number  int
	addr    netip.Addr
	podAddr netip.Addr
	dir     string // its disk; empty until the first start
	stop    func()
}

// simulate runs a test with a pool, in fake time.
func simulate(t *testing.T, test func(*pool)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // learning takes the year 2000 for an unset clock
		p := &pool{t: t, objects: map[string]*live.Object{}, network: network{ports: map[string]*port{}, calls: map[string]int{}}}
		p.kubeconfig = livetest.Kubeconfig(t, "http://127.0.0.1:1") // never contacted: the pool delivers the objects
		defer func() {
			for len(p.running) > 0 {
				p.powerOff(p.running[0])
			}
			time.Sleep(time.Minute) // for the timeouts of memberlist
		}()
		for range 2 {
			p.stable = append(p.stable, p.join(p.next()))
		}
		test(p)
	})
}

// next returns a machine with a new name and new addresses.
func (p *pool) next() *machine {
	p.made++
	return &machine{
		name: fmt.Sprintf("n%03d", p.made), uid: fmt.Sprint("uid-", p.made), number: p.made,
		addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(p.made)}), podAddr: netip.AddrFrom4([4]byte{198, 51, 100, byte(p.made)}),
	}
}

// reimage returns a machine with an empty disk for the Node object of m.
func (p *pool) reimage(m *machine) *machine {
	next := p.next()
	next.name, next.uid, next.addr = m.name, m.uid, m.addr
	return next
}

// join registers a machine, starts its daemon and its pod, and waits until all members know them.
func (p *pool) join(m *machine) *machine {
	p.t.Helper()
	p.putNode(m, "", "")
	p.start(m, m.addr)
	p.put(live.Pods, fmt.Sprintf(`{"metadata": {"name": %q, "namespace": "shop", "labels": {"app": "web"}}, "spec": {"nodeName": %q},
		"status": {"phase": "Running", "podIP": %q}}`, m.pod(), m.name, m.podAddr))
	m.Index.Upsert(identity.Workload{
		ID: m.pod(), Namespace: "shop", Name: m.pod(), Addrs: []netip.Addr{m.podAddr}, Local: true, Source: identity.SourceCNI, Since: time.Now(),
	})
	m.Cluster.WorkloadChanged(m.pod())

	p.await(m.name+" has joined", time.Minute, func(o *machine) bool {
		_, announced := o.Cluster.State.Entry(m.name, gossip.Endpoints, m.pod())
		_, described := o.Cluster.State.Entry(m.name, gossip.Endpoints, "@machine")
		return announced && described && o.presence(m) == fanout.NodePresent && m.presence(o) == fanout.NodePresent && o.knowsPod(m)
	})
	return m
}

// start starts the daemon of a machine.
func (p *pool) start(m *machine, advertised netip.Addr) {
	if m.dir == "" {
		m.dir = p.t.TempDir()
	}
	dir := m.dir
	m.Node = nodetest.Open(nodetest.WithoutCleanup(p.t), dir, time.Now, func(cfg *config.Config) {
		cfg.Node = m.name
		cfg.Socket = filepath.Join(dir, "api.sock")
		cfg.Kubernetes = &config.Kubernetes{Kubeconfig: p.kubeconfig}
		cfg.Cluster = &config.Cluster{Name: "test", Bind: netip.AddrPortFrom(m.addr, gossipPort), Grace: 5 * time.Minute}
	})
	for _, o := range p.objects {
		m.Kubernetes.Put(o)
	}
	m.Index.SetPartial(false)

	port := p.network.plug(m.addr, advertised)
	m.Cluster.AdjustGossip(func(c *gossip.Config) { c.Transport = port })
	if err := m.Cluster.Join(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
	m.Cluster.CatchUp(p.t.Context())
	m.Cluster.AnnounceWorkloads()

	checkOutages := func(ctx context.Context) {
		_ = routine.Every(ctx, 5*time.Second, func() {
			m.Outage.Check()
			m.Outage.CloseEnded()
		})
	}
	stop := nodetest.Run(nodetest.WithoutCleanup(p.t), m.Alerting.Run, checkOutages, func(ctx context.Context) { _ = m.Cluster.Run(ctx) })
	m.stop = func() {
		_ = port.Shutdown()
		stop()
		m.Cluster.Stop()
		ended, cancel := context.WithCancel(p.t.Context())
		cancel()
		m.Kubernetes.Run(ended) // releases what Open has started
		_ = m.Store.Close()
	}
	p.running = append(p.running, m)
}

// powerOff ends a machine without a message to the others.
func (p *pool) powerOff(m *machine) {
	p.running = slices.DeleteFunc(p.running, func(o *machine) bool { return o == m })
	m.stop()
}

// fail ends a machine, and waits until the others have noticed.
func (p *pool) fail(m *machine) {
	p.t.Helper()
	p.powerOff(m)
	p.await(m.name+" is down", time.Minute, func(o *machine) bool { return o.presence(m) != fanout.NodePresent })
}

// putNode writes the Node object of a machine, with further JSON fields in its metadata and its spec.
func (p *pool) putNode(m *machine, metadata, spec string) {
	p.put(live.Nodes, fmt.Sprintf(`{"metadata": {%s "name": %q, "uid": %q}, "spec": {%s},
		"status": {"addresses": [{"type": "InternalIP", "address": %q}], "nodeInfo": {"bootID": "boot-%d"}}}`,
		metadata, m.name, m.uid, spec, m.addr, m.number))
}

func (p *pool) put(kind live.Kind, text string) {
	o, err := live.Restore(kind, []byte(text), nil)
	if err != nil {
		p.t.Fatal(err)
	}
	p.objects[string(kind)+"/"+o.Key()] = o
	for _, m := range p.running {
		m.Kubernetes.Put(o)
	}
}

func (p *pool) deleteNode(m *machine) { p.delete(live.Nodes, "", m.name) }
func (p *pool) deletePod(m *machine)  { p.delete(live.Pods, "shop", m.pod()) }

func (p *pool) delete(kind live.Kind, namespace, name string) {
	delete(p.objects, string(kind)+"/"+live.Key(namespace, name))
	for _, m := range p.running {
		m.Kubernetes.Delete(kind, namespace, name)
	}
}

// await waits until a condition holds on the nodes that stay. With a limit of 0, it must hold now.
func (p *pool) await(what string, limit time.Duration, holds func(*machine) bool) {
	p.t.Helper()
	begin := time.Now()
	for _, m := range p.stable {
		for !holds(m) {
			if time.Since(begin) >= limit {
				p.t.Fatalf("on %s after %v, want: %s\nmembers: %+v\nalerts: %v", m.name, limit, what, m.Cluster.Members(), m.openAlerts())
			}
			time.Sleep(250 * time.Millisecond)
		}
	}
}

// awaitNoIdentity checks that the address of a machine's pod loses its identity with the next check of the members.
func (p *pool) awaitNoIdentity(m *machine) {
	p.t.Helper()
	p.await("the pod of "+m.name+" has no identity", 2*time.Second, func(o *machine) bool { return !o.knowsPod(m) })
}

func (m *machine) pod() string { return fmt.Sprint("web-", m.number) }

func (m *machine) presence(of *machine) fanout.Presence { return m.Hub.Roster().Of(of.name) }

func (m *machine) knowsPod(of *machine) bool { return m.Index.View().Owner(of.podAddr) != nil }

// openAlerts returns the reasons of the alerts about members that are not acknowledged.
func (m *machine) openAlerts() (out []string) {
	for _, a := range slices.Concat(m.Alerting.OfKind(alert.Cluster), m.Alerting.OfKind(alert.DaemonDown)) {
		if a.Details.Acked.IsZero() {
			out = append(out, a.Reason)
		}
	}
	return out
}
