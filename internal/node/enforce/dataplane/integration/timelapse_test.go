//go:build !race

package dataplane_test

import (
	queue "container/heap"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/dnstest"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// timelapse is a cluster whose days pass in seconds. A daemon without a kernel receives the workloads' connections,
// names and volumes on a simulated clock. Everything after that is the daemon's own code.
type timelapse struct {
	t        *testing.T
	d        *node.Node
	r        *rand.Rand
	now, end time.Time
	events   lapseEvents
	services []*lapsed
	pods     map[netip.Addr]*lapsedPod
	next     uint32 // address
	sent     []alert.Alert
	stored   map[string]alert.Record
	rest     bool // nobody changes anything
}

// lapsed is a service of it.
type lapsed struct {
	name    string // also its label app
	space   string
	policy  bool      // policies say whom it may call; else only what it learned
	calls   []*lapsed // on TCP/8080
	outside []string  // hosts, on TCP/443
	pods    []*lapsedPod
	version int
	job     *lapsed     // that runs each night
	mail    bool        // it calls ever new hosts, as its policy allows
	taken   bool        // an attacker has one of its pods
	since   []time.Time // when it began to want new edges
}

type lapsedPod struct {
	*lapsed
	w    dataplane.Simulated
	addr netip.Addr
}

type lapseEvent struct {
	at time.Time
	do func()
}

type lapseEvents []lapseEvent

func (e lapseEvents) Len() int { return len(e) }

func (e lapseEvents) Less(i, j int) bool { return e[i].at.Before(e[j].at) }

func (e lapseEvents) Swap(i, j int) { e[i], e[j] = e[j], e[i] }

func (e *lapseEvents) Push(x any) { *e = append(*e, x.(lapseEvent)) }

func (e *lapseEvents) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

// Send is where alerts go.
func (l *timelapse) Send(a alert.Alert) error {
	l.sent = append(l.sent, a)
	return nil
}

func (l *timelapse) after(d time.Duration, do func()) {
	queue.Push(&l.events, lapseEvent{l.now.Add(d), do})
}

// every does something again and again, at times that differ by a share of the interval.
func (l *timelapse) every(d time.Duration, jitter float64, do func()) {
	l.after(time.Duration(l.r.Float64()*float64(d)), func() { l.again(d, jitter, do) })
}

func (l *timelapse) again(d time.Duration, jitter float64, do func()) {
	do()
	l.after(time.Duration(float64(d)*(1+jitter*(2*l.r.Float64()-1))), func() { l.again(d, jitter, do) })
}

// pass lets time go by.
func (l *timelapse) pass(d time.Duration) {
	for end := l.now.Add(d); ; {
		at := end
		if len(l.events) > 0 && l.events[0].at.Before(end) {
			at = l.events[0].at
		}
		for beat := 0; l.now.Before(at); beat++ {
			step := at.Sub(l.now)
			if beat < 5 { // what an event brought is sent within seconds
				step = min(step, time.Second)
			}
			l.now = l.now.Add(step)
			l.d.Alerts.Work()
		}
		if at.Equal(end) {
			return
		}
		queue.Pop(&l.events).(lapseEvent).do()
		l.d.Alerts.Work()
	}
}

// newTimelapse makes services that call each other, and lets them learn for two days.
func newTimelapse(t *testing.T, services int, seed uint64) *timelapse {
	t.Helper()
	l := &timelapse{t: t, r: rand.New(rand.NewPCG(seed, 1)), now: time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC), pods: map[netip.Addr]*lapsedPod{},
		next: 0x0a580002, stored: map[string]alert.Record{}}
	l.end = l.now.AddDate(1, 0, 0)
	l.d = nodetest.New(t, t.TempDir(), &l.now)
	l.d.Index.Withdraw("web-1", identity.SourceCNI)
	l.d.Index.Withdraw("cart-1", identity.SourceCNI)
	l.startDaemon()
	for i := range services {
		l.services = append(l.services, &lapsed{name: fmt.Sprintf("s%d", i), space: fmt.Sprintf("team%d", i%4), policy: i%2 == 0, mail: i%25 == 7})
	}
	for i, s := range l.services {
		for range 1 + l.r.IntN(3) {
			if i+1 < services {
				if to := l.services[i+1+l.r.IntN(services-i-1)]; !slices.Contains(s.calls, to) {
					s.calls = append(s.calls, to)
				}
			}
		}
		for range l.r.IntN(3) {
			s.outside = append(s.outside, fmt.Sprintf("api%d.example.com", l.r.IntN(40)))
		}
	}
	all := slices.Clone(l.services)
	for _, s := range l.services {
		if l.r.IntN(5) == 0 {
			s.job = &lapsed{name: s.name + "-backup", space: s.space, calls: s.calls, outside: []string{"backup.example.com"}}
			all = append(all, s.job)
		}
	}
	files := []api.File{}
	for _, s := range l.services {
		if s.policy {
			files = append(files, api.File{Name: s.name + ".yaml", Data: s.policies(all)})
		}
	}
	if _, err := l.d.Query.Apply(t.Context(), api.ApplyRequest{Files: files}); err != nil {
		t.Fatal(err)
	}
	for _, s := range l.services {
		l.start(s, 2)
		l.live(s)
	}
	l.pass(48 * time.Hour)
	if _, err := l.d.Query.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Services: []string{"*"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.d.Query.Apply(t.Context(), api.ApplyRequest{Files: l.lookupPolicies()}); err != nil {
		t.Fatal(err)
	}
	l.sent = nil
	return l
}

// startDaemon creates a daemon with an empty memory, and passes it the earlier alerts.
func (l *timelapse) startDaemon() {
	if l.d.Alerts.List != nil {
		changed, removed := l.d.Alerts.List.Changes()
		for _, r := range changed {
			l.stored[r.Key] = r
		}
		for _, key := range removed {
			delete(l.stored, key)
		}
	}
	clock := func() time.Time { return l.now }
	l.d.Alerts.List = &alert.Folder{Now: clock}
	var list []alert.Record
	for _, r := range l.stored {
		list = append(list, r)
	}
	l.d.Alerts.List.Restore(list)
	judge := &alert.Judge{Now: clock, Listens: func(w *identity.Workload, p identity.Protocol, port uint16) bool {
		return p == identity.TCP && port == 8080
	}}
	l.d.Alerts.Dispatcher = alert.NewDispatcher(judge, l.d.Alerts.List, nil, l)
}

// policies say whom a service may call, and who may call it.
func (s *lapsed) policies(all []*lapsed) string {
	var out strings.Builder
	peer := func(o *lapsed) string {
		return fmt.Sprintf("{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}}, podSelector: {matchLabels: {app: %s}}}", o.space, o.name)
	}
	fmt.Fprintf(&out, "apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: %s, namespace: %s}\nspec:\n  podSelector: {matchLabels: {app: %s}}\n", s.name, s.space, s.name)
	fmt.Fprint(&out, "  policyTypes: [Ingress, Egress]\n  ingress:\n")
	for _, o := range all {
		if slices.Contains(o.calls, s) {
			fmt.Fprintf(&out, "  - {from: [%s], ports: [{port: 8080}]}\n", peer(o))
		}
	}
	fmt.Fprint(&out, "  - {from: [{network: node}]}\n  egress:\n  - {to: [{network: dns}]}\n")
	for _, o := range s.calls {
		fmt.Fprintf(&out, "  - {to: [%s], ports: [{port: 8080}]}\n", peer(o))
	}
	if s.mail {
		fmt.Fprint(&out, "  - {to: [{network: world}], ports: [{port: 443}]}\n")
	}
	for _, host := range s.outside {
		fmt.Fprintf(&out, "  - {to: [{dnsName: %s}], ports: [{port: 443}]}\n", host)
	}
	return out.String()
}

// start runs pods of a service.
func (l *timelapse) start(s *lapsed, count int) {
	for range count {
		addr := netip.AddrFrom4([4]byte{byte(l.next >> 24), byte(l.next >> 16), byte(l.next >> 8), byte(l.next)})
		l.next++
		id := fmt.Sprintf("c%x", l.next)
		w := l.d.Dataplane.AddSimulated(store.Workload{ID: id, Namespace: s.space, Name: s.name + "-" + id, Since: l.now,
			Labels:     identity.Labels{"app": s.name, "version": fmt.Sprintf("1.%d", s.version)},
			Interfaces: []store.Interface{{Name: "eth0", Addrs: []netip.Addr{addr}}}},
			map[procinfo.Port]bool{{Protocol: identity.TCP, Number: 8080}: true}, l.end)
		p := &lapsedPod{s, w, addr}
		s.pods, l.pods[addr] = append(s.pods, p), p
	}
}

// stop ends the oldest pods of a service.
func (l *timelapse) stop(s *lapsed, count int) {
	for _, p := range s.pods[:count] {
		l.d.Dataplane.RemoveSimulated(p.w)
		delete(l.pods, p.addr)
	}
	s.pods = slices.Delete(s.pods, 0, count)
}

func (l *timelapse) any(s *lapsed) *lapsedPod { return s.pods[l.r.IntN(len(s.pods))] }

// calls records a connection as the kernels of both ends would report it under their rules.
func (l *timelapse) calls(p *lapsedPod, server netip.Addr, number uint16, bytes uint64) {
	view := l.d.Index.View()
	to := view.Peer(server)
	conn := policy.Connection{Client: identity.Peer{Kind: identity.Pod, Addr: p.addr, Workload: view.Workload(p.w.ID())}, Server: to,
		Protocol: identity.TCP, Port: number, Names: l.d.Dataplane.NamesOf(p.w.ID(), server)}
	decision, m := l.d.Desired.Snapshot().Policies.Set.Evaluate(view, conn), l.d.Desired.Snapshot().Modes
	r := flow.Record{Time: l.now, Workload: p.w.ID(), Event: flow.NewConnection, Direction: policy.Egress, Client: p.addr, Server: server,
		Protocol: identity.TCP, Port: number, Verdict: decision.Egress.Under(m.ModeOf(conn.Client)), Count: 1, Bytes: bytes}
	if r.Verdict == policy.Deny {
		r.Event = flow.Denied
	}
	l.d.Observer.HandleRecord(p.w.ID(), r)
	if other := l.pods[server]; other != nil && r.Verdict != policy.Deny {
		r.Workload, r.Direction, r.Verdict = other.w.ID(), policy.Ingress, decision.Ingress.Under(m.ModeOf(to))
		if r.Verdict == policy.Deny {
			r.Event = flow.Denied
		}
		l.d.Observer.HandleRecord(other.w.ID(), r)
	}
}

// looksUp resolves a name after trying a search domain, and reports whether that worked.
func (l *timelapse) looksUp(p *lapsedPod, host string) bool {
	view, snapshot := l.d.Index.View(), l.d.Desired.Snapshot()
	me := view.Workload(p.w.ID())
	if me == nil {
		return false
	}
	rules := state.Lookups{Mode: snapshot.Modes.ModeOf(resolve.PodPeer(me)), Active: snapshot.Policies.Set.Lookups(me)}
	if rules.Enforced() {
		searched := host + ".corp.example"
		p.w.SimulateLookup(searched, dnstest.Query(searched, false), false, rules)
		l.after(time.Second, p.w.ReportLookups)
	}
	return p.w.SimulateLookup(host, dnstest.Query(host, false), true, rules)
}

// lookupPolicies restricts the services that have closed egress to the names that they have looked up.
func (l *timelapse) lookupPolicies() (files []api.File) {
	records, _ := l.d.Dataplane.Lookups()
	for _, s := range l.services {
		if !s.policy || s.mail {
			continue
		}
		service := identity.Service{Namespace: s.space, Name: s.name}
		var names []string
		if r := records[service.String()]; r != nil {
			names = slices.Sorted(maps.Keys(r.Found))
		}
		text, err := policy.Marshal(permit.LookupPolicy(service, nil, names))
		if err != nil {
			l.t.Fatal(err)
		}
		files = append(files, api.File{Name: s.name + "-lookups.yaml", Data: string(text)})
	}
	return files
}

// callsName looks a host up, whose address is another one each hour, and calls it.
func (l *timelapse) callsName(p *lapsedPod, host string) {
	hash := uint32(l.now.Unix() / 3600)
	for _, c := range host {
		hash = hash*31 + uint32(c)
	}
	addr := netip.AddrFrom4([4]byte{198, 51, 100, byte(hash % 251)})
	if strings.HasPrefix(host, "api") {
		addr = netip.AddrFrom4([4]byte{203, 0, 113, byte(hash % 251)})
	}
	if !l.looksUp(p, host) {
		return
	}
	p.w.SimulateResponse(flow.Answer{Names: []string{host}, Addrs: []flow.AnswerAddr{{Addr: addr, TTL: 5 * time.Minute}}})
	l.calls(p, addr, 443, 0)
}

// sends is what a workload sent within ten seconds.
func (l *timelapse) sends(p *lapsedPod, bytes uint64) {
	l.d.Observer.Sent(p.w, dataplane.Volume{From: l.now.Add(-dataplane.UsageEvery), To: l.now, Sent: bytes})
}
