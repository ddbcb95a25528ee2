//go:build !race

package dataplane_test

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/protocol/appproto"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// live is what a service does every day.
func (l *timelapse) live(s *lapsed) {
	for _, to := range s.calls {
		l.lives(s, to)
	}
	for i, host := range s.outside {
		between, jitter := 30*time.Minute, 0.9
		if i == 0 { // telemetry
			between, jitter = time.Minute, 0.05
		}
		l.every(between, jitter, func() { l.callsName(l.any(s), host) })
	}
	if s.mail {
		l.every(5*time.Minute, 0.9, func() { l.callsName(l.any(s), fmt.Sprintf("mx%d.customer%d.example", l.r.IntN(2), l.r.IntN(5000))) })
	}
	l.every(time.Hour, 0.5, func() { l.sends(l.any(s), uint64(l.r.ExpFloat64()*4e6)) })
	if job := s.job; job != nil { // with a pod of its own
		l.every(24*time.Hour, 0, func() {
			l.start(job, 1)
			for _, to := range job.calls {
				l.calls(job.pods[0], l.any(to).addr, 8080, 0)
			}
			l.callsName(job.pods[0], job.outside[0])
			l.sends(job.pods[0], uint64((1+l.r.Float64())*1e9))
			l.after(10*time.Minute, func() { l.stop(job, 1) })
		})
	}
}

func (l *timelapse) lives(s, to *lapsed) {
	l.every(20*time.Minute, 0.9, func() { l.calls(l.any(s), l.any(to).addr, 8080, 0) })
}

// changes is what people do to a service: roll-outs, some of which want new edges, scale-outs, restarts.
func (l *timelapse) changes(s *lapsed) {
	l.every(3*24*time.Hour, 0.8, func() {
		if !l.rest {
			l.rollOut(s)
		}
	})
	l.every(2*24*time.Hour, 0.8, func() {
		if l.rest {
			return
		}
		l.start(s, 3)
		for _, p := range s.pods {
			l.begins(p)
		}
		l.after(6*time.Hour, func() { l.stop(s, 3) })
	})
	l.every(2*24*time.Hour, 0.8, func() {
		if !l.rest {
			l.start(s, 1)
			l.begins(s.pods[len(s.pods)-1])
			l.stop(s, 1)
		}
	})
}

// begins is what a pod does when it starts.
func (l *timelapse) begins(p *lapsedPod) {
	for _, to := range p.calls {
		l.calls(p, l.any(to).addr, 8080, 0)
	}
	for _, host := range p.outside {
		l.callsName(p, host)
	}
}

func (l *timelapse) rollOut(s *lapsed) {
	old := len(s.pods)
	s.version++
	if l.r.IntN(5) == 0 {
		for range 1 + l.r.IntN(3) {
			if to := l.services[l.r.IntN(len(l.services))]; to != s && !slices.Contains(s.calls, to) {
				s.calls = append(s.calls, to)
				l.lives(s, to)
				if len(s.since) == 0 || !s.since[len(s.since)-1].Equal(l.now) {
					s.since = append(s.since, l.now)
				}
			}
		}
	}
	l.start(s, old)
	for _, p := range s.pods[old:] {
		l.begins(p)
	}
	l.stop(s, old)
}

// unexpected are alerts that no roll-out with new edges explains: each has one.
func (l *timelapse) unexpected(list []alert.Alert) (out []alert.Alert) {
	reported := map[string]int{}
	for _, a := range list {
		i := slices.IndexFunc(l.services, func(s *lapsed) bool { return s.space+"/"+s.name == a.Client.Service })
		began := 0
		if i >= 0 {
			for _, at := range l.services[i].since {
				if !at.After(a.Time) {
					began++
				}
			}
		}
		if reported[a.Client.Service]++; reported[a.Client.Service] > began {
			out = append(out, a)
		}
	}
	return out
}

// crime is an attack from one pod, and the kinds of alert by which it is found.
type crime struct {
	name  string
	kinds []alert.Kind
	do    func(l *timelapse, p *lapsedPod)
}

func crimes() []crime {
	stranger := func(l *timelapse, p *lapsedPod) *lapsedPod {
		for {
			if s := l.services[l.r.IntN(len(l.services))]; s != p.lapsed && !s.taken && !slices.Contains(p.calls, s) {
				return l.any(s)
			}
		}
	}
	scan := func(ports int, between time.Duration) func(l *timelapse, p *lapsedPod) {
		return func(l *timelapse, p *lapsedPod) {
			victim := stranger(l, p)
			for i := range ports {
				l.after(time.Duration(i)*between, func() { l.calls(p, victim.addr, uint16(1+i), 0) })
			}
		}
	}
	tunnel := func(l *timelapse, p *lapsedPod) {
		for i := range 300 {
			name := fmt.Sprintf("%016x%016x.t.evil.example", l.r.Uint64(), l.r.Uint64())
			l.after(time.Duration(i)*time.Second, func() { l.looksUp(p, name) })
		}
	}
	return []crime{
		{"fast scan, 200 ports in 2 s", []alert.Kind{alert.PortScan}, scan(200, 10*time.Millisecond)},
		{"slow scan, 20 ports, one in 20 min", []alert.Kind{alert.PortScan}, scan(20, 20*time.Minute)},
		{"sweep of 30 pods on TCP/22", []alert.Kind{alert.PortScan}, func(l *timelapse, p *lapsedPod) {
			for i := range 30 {
				l.after(time.Duration(i)*time.Second, func() { l.calls(p, stranger(l, p).addr, 22, 0) })
			}
		}},
		{"from service to service, three times", []alert.Kind{alert.LateralMovement}, func(l *timelapse, p *lapsedPod) {
			for i := range 3 {
				l.after(time.Duration(i)*2*time.Minute, func() {
					next := stranger(l, p)
					for next.policy { // that would not let it in
						next = stranger(l, p)
					}
					l.calls(p, next.addr, 8080, 0)
					p = next
				})
			}
		}},
		{"beacon, each minute, 20 % jitter", []alert.Kind{alert.Beaconing, alert.DeniedLookup}, func(l *timelapse, p *lapsedPod) {
			at := time.Duration(0)
			for range 90 {
				at += time.Duration((0.8 + 0.4*l.r.Float64()) * float64(time.Minute))
				l.after(at, func() { l.callsName(p, "update.evil.example") })
			}
		}},
		{"1 GB in 10 s over an allowed edge", []alert.Kind{alert.Volume}, func(l *timelapse, p *lapsedPod) { l.sends(p, 1e9) }},
		{"DNS tunnel, 300 names", []alert.Kind{alert.DNSTunnel}, tunnel},
		{"DNS tunnel with restricted lookups", []alert.Kind{alert.DeniedLookup}, tunnel},
		{"SSH where a database is spoken", []alert.Kind{alert.ProtocolMismatch}, func(l *timelapse, p *lapsedPod) { l.speaks(p, "PostgreSQL", "PostgreSQL", "PostgreSQL", "SSH") }},
	}
}

// speaks has protocols recognised on an edge, one after the other.
func (l *timelapse) speaks(p *lapsedPod, protocols ...string) {
	view := l.d.Index.View()
	if len(p.calls) == 0 {
		p.calls = append(p.calls, l.services[0])
	}
	server := l.any(p.calls[0])
	key := flow.Key{Client: flow.End{Kind: identity.Pod, Service: view.Workload(p.w.ID()).Service}, Server: flow.End{Kind: identity.Pod, Service: view.Workload(server.w.ID()).Service},
		Protocol: identity.TCP, Port: 8080}
	for _, name := range protocols {
		was := l.d.Observer.Graph.Speaks(key, flow.Application{Name: name}, appproto.Same)
		if !appproto.Same(was.Name, name) && config.Default().Alerts.ProtocolMismatch.Odd(was) {
			c := alert.Case{Record: flow.Record{Time: l.now, Event: flow.NewConnection, Protocol: identity.TCP, Port: 8080, Verdict: policy.Allow},
				Client: resolve.PodPeer(view.Workload(p.w.ID())), Server: resolve.PodPeer(view.Workload(server.w.ID())), Sighting: flow.Sighting{Key: key}}
			l.d.Alerts.Send(alert.Mismatch(&c, was.Name, name))
		}
	}
}

// victim returns a pod of a service without alerts, whose policies let an attack raise an alert of a kind.
func (l *timelapse) victim(kind alert.Kind) *lapsedPod {
	open := kind == alert.LateralMovement || kind == alert.DNSTunnel
	for _, s := range l.services {
		if kind == alert.DeniedLookup && !s.policy {
			continue
		}
		name := s.space + "/" + s.name
		if len(s.calls) > 0 && !s.mail && !s.taken && !(open && s.policy) && !slices.ContainsFunc(l.sent, func(a alert.Alert) bool { return a.Client.Service == name }) {
			s.taken = true
			return l.any(s)
		}
	}
	l.t.Fatal("no service is left of which nothing was told")
	return nil
}

// outcomes count what became of attacks of one sort.
type outcomes struct{ tried, found, one int }

// attacked runs each attack so many times within a day, from as many services, and gives the alerts that belong to none.
func (l *timelapse) attacked(times int, results map[string]*outcomes) (strays []alert.Alert) {
	type attacker struct {
		crime
		by *lapsedPod
	}
	var all []attacker
	for _, c := range crimes() {
		for range times {
			all = append(all, attacker{c, l.victim(c.kinds[0])})
		}
	}
	from := len(l.sent)
	for _, a := range all {
		l.after(time.Duration(l.r.Float64()*float64(12*time.Hour)), func() { a.do(l, a.by) })
	}
	l.pass(24 * time.Hour)
	ours := map[string]bool{}
	for _, a := range all {
		ids, found := map[string]bool{}, false
		for _, reported := range l.sent[from:] {
			if reported.Client.Service == a.by.space+"/"+a.by.name {
				ids[reported.ID], ours[reported.ID] = true, true
				found = found || slices.Contains(a.kinds, reported.Kind)
			}
		}
		if results[a.name] == nil {
			results[a.name] = &outcomes{}
		}
		r := results[a.name]
		r.tried++
		if found {
			r.found++
		}
		if len(ids) == 1 {
			r.one++
		}
		if !found || len(ids) != 1 {
			l.t.Logf("%s by %s: found %t, %d incidents", a.name, a.by.w, found, len(ids))
		}
	}
	for _, reported := range l.sent[from:] {
		if !ours[reported.ID] {
			strays = append(strays, reported)
		}
	}
	return strays
}

// TestTimelapse: what people do to a cluster every day raises hardly any alert, and attacks are found, each as one
// incident. BULKHEAD_CLUSTERS=5 runs so many clusters of 100 services, a week each, and gives the figures of
// docs/reference/alerts.md; BULKHEAD_SEED=N begins with the Nth.
func TestTimelapse(t *testing.T) {
	clusters, services, days, attacks, strays := 1, 40, 2, 1, 0
	if n, err := strconv.Atoi(os.Getenv("BULKHEAD_CLUSTERS")); err == nil {
		clusters, services, days, attacks = n, 100, 7, 4
	}
	false1, rollOuts, reported, delays := 0, 0, 0, []time.Duration{}
	results := map[string]*outcomes{}
	begin, _ := strconv.Atoi(os.Getenv("BULKHEAD_SEED"))
	for seed := begin; seed < begin+clusters; seed++ {
		l := newTimelapse(t, services, uint64(seed))
		for _, s := range l.services {
			l.changes(s)
		}
		for range days {
			l.pass(24 * time.Hour)
			l.startDaemon()
		}
		odd := l.unexpected(l.sent)
		for _, a := range odd {
			t.Logf("cluster %d: false: %s %s ×%d %s", seed, a.Time.Format("Jan 2 15:04"), a.Kind, a.Count, a.Reason)
		}
		for _, s := range l.services {
			rollOuts += len(s.since)
		}
		first := map[string]bool{}
		for _, a := range l.sent {
			if !first[a.ID] && (a.Kind == alert.DeniedBy || a.Kind == alert.NewEdge) {
				first[a.ID], delays = true, append(delays, a.Time.Sub(a.First))
			}
		}
		false1, reported = false1+len(odd), reported+len(l.sent)-len(odd)
		l.rest = true
		l.pass(7 * time.Hour) // what was scaled out is gone
		for _, a := range l.attacked(attacks, results) {
			strays++
			t.Logf("cluster %d: an incident of its own: %s %s %s", seed, a.ID, a.Kind, a.Reason)
		}
	}
	slices.Sort(delays)
	t.Logf("from the first packet to the message about denied and new edges: median %v", delays[len(delays)/2])
	rate := float64(false1) / float64(clusters*services*days) * 100
	t.Logf("%d roll-outs with new edges: %d alerts; %d false alerts: %.2f per 100 services and day", rollOuts, reported, false1, rate)
	tried, found, one := 0, 0, 0
	for _, c := range crimes() {
		r := results[c.name]
		t.Logf("%-40s found %d of %d, as one incident %d", c.name, r.found, r.tried, r.one)
		tried, found, one = tried+r.tried, found+r.found, one+r.one
	}
	t.Logf("%d of %d attacks found, %d as one incident; %d alerts of their doings were incidents of their own", found, tried, one, strays)
	if rate > 1 || found*100 < tried*98 || (one-strays)*100 < tried*98 {
		t.Error("that is not good enough: want 1 false alert per 100 services and day, and 98 % of attacks, each as one incident")
	}
}
