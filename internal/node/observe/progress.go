package observe

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/count"
	"github.com/bulkhead-firewall/bulkhead/internal/node/base/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/procinfo"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Learning reports the learning progress of each service.
func (ob *Observer) Learning(context.Context) (api.Learning, error) {
	edges, m := ob.Edges(), ob.desired.Snapshot().Modes
	all, each := ob.progress(edges)
	out := api.Learning{All: learningRow(all)}
	for _, p := range each {
		row := learningRow(p)
		row.Service, row.Mode = p.Service.String(), m.Of(p.Service).String()
		out.Services = append(out.Services, row)
	}
	ob.addUncalled(out.Services, edges)
	switch {
	case all.Held > 0:
		out.Next = "bulkhead review"
	case out.All.Ready:
		out.Next = "bulkhead policy generate --out policies/"
	default:
		out.Next = "bulkhead learn, later"
	}
	return out, nil
}

// progress is flow.ProgressOf of services that run, or did something.
func (ob *Observer) progress(edges []flow.Edge) (all flow.Progress, each []flow.Progress) {
	started, running := map[identity.Service]bool{}, map[identity.Service]time.Time{}
	view := ob.index.View()
	for _, w := range ob.dataplane.Workloads() {
		if me := view.Workload(w.ID()); me != nil {
			r := w.Record()
			started[me.Service] = started[me.Service] || r.StartSeen
			if at, known := running[me.Service]; !known || r.Since.Before(at) {
				running[me.Service] = r.Since
			}
		}
	}
	all, each = flow.ProgressOf(edges, started, ob.now())
	for _, p := range each {
		delete(running, p.Service)
	}
	for s, since := range running {
		each = append(each, flow.Progress{Service: s, Since: since, StartSeen: started[s], Unseen: 1})
	}
	slices.SortFunc(each, func(a, b flow.Progress) int { return resolve.CompareServices(a.Service, b.Service) })
	return all, each
}

func learningRow(p flow.Progress) api.ServiceLearning {
	out := api.ServiceLearning{Edges: p.Edges, Once: p.Once, Connections: p.Calls, Runs: p.Runs, StartSeen: p.StartSeen, Held: p.Held,
		Unseen: p.Unseen, Ready: p.Ready && p.Held == 0}
	for _, t := range []struct {
		at *time.Time
		to **time.Time
	}{{&p.Since, &out.Since}, {&p.LastNew, &out.LastNew}} {
		if !t.at.IsZero() {
			*t.to = t.at
		}
	}
	missing := func(format string, args ...any) { out.Missing = append(out.Missing, fmt.Sprintf(format, args...)) }
	switch percent := math.Ceil(100 * p.Unseen); {
	case p.Calls == 0:
		missing("no connection was seen")
	case !p.Ready && percent > 1 && p.Once == 0:
		missing("only %s seen", count.Of(p.Calls, "connection was", "connections were"))
	case !p.Ready && percent > 1:
		missing("up to %.0f %% of calls may be new", percent)
	case !p.Ready && p.StartSeen:
		missing("watched too short a time")
	}
	if !p.StartSeen {
		missing("no start was seen: restart a workload")
	}
	if p.Held > 0 {
		missing("held for your decision: %d", p.Held)
	}
	return out
}

// addUncalled adds the listening ports that were never called, checking one local workload for each service.
func (ob *Observer) addUncalled(rows []api.ServiceLearning, edges []flow.Edge) {
	called := map[string]map[procinfo.Port]bool{}
	for i := range edges {
		e := &edges[i]
		name := e.Server.String()
		if called[name] == nil {
			called[name] = map[procinfo.Port]bool{}
		}
		called[name][procinfo.Port{Protocol: e.Protocol, Number: e.Port}] = true
	}
	view, asked := ob.index.View(), map[string]bool{}
	for _, w := range ob.dataplane.Workloads() {
		me := view.Workload(w.ID())
		if me == nil || asked[me.Service.String()] {
			continue
		}
		name := me.Service.String()
		i := slices.IndexFunc(rows, func(r api.ServiceLearning) bool { return r.Service == name })
		ports, err := w.Listening()
		if i < 0 || err != nil {
			continue // it is just ending
		}
		asked[name] = true
		for _, p := range ports {
			if !called[name][p] {
				rows[i].Uncalled = append(rows[i].Uncalled, flow.PortName(p.Protocol, p.Number))
			}
		}
	}
}

// NotReady explains why services, or all if none is given, are not ready for enforcement. It skips enforced
// services.
func (ob *Observer) NotReady(services []identity.Service) []string {
	m := ob.desired.Snapshot().Modes
	_, each := ob.progress(ob.Edges())
	var out []string
	for _, p := range each {
		row := learningRow(p)
		if row.Ready || m.Of(p.Service) == policy.Enforce || len(services) > 0 && !slices.Contains(services, p.Service) {
			continue
		}
		out = append(out, fmt.Sprintf("%s is not ready to be enforced: %s; see bulkhead learn", p.Service, row.Missing[0]))
	}
	return out
}
