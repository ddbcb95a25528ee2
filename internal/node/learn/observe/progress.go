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
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// Learning reports the learning progress of each service.
func (ob *Observer) Learning(ctx context.Context) (api.Learning, error) {
	ev := ob.Evidence(ctx)
	ob.ledger.CatchUp(ctx, ev.ledgers)
	return ob.learning(ev), nil
}

func (ob *Observer) learning(ev *Evidence) api.Learning {
	modes := ob.desired.Snapshot().Modes
	uncalled := uncalledPorts(ev)
	unseen := map[identity.Service]int{}
	for _, d := range ev.Unseen {
		if d.Complete() {
			unseen[d.Client.Service]++
		}
	}
	total, services := ob.progress(ev)
	unsettled := flow.UnsettledPorts(ev.Edges, ev.View)
	out := api.Learning{All: learningRow(total)}
	notReadyCount := 0
	for _, p := range services {
		row := learningRow(p)
		row.Service = p.Service.String()
		row.Mode = modes.Of(p.Service).String()
		row.Uncalled = uncalled[p.Service]
		row.OnlyRestarted = ev.Services[p.Service].OnlyRestarted
		row.RunOf, row.CertainRun = ev.View.RunOf(p.Service)
		if n := unseen[p.Service]; n > 0 {
			row.Ready = false
			row.Missing = append(row.Missing, count.Of(n, "declared dependency was", "declared dependencies were")+" not seen")
		}
		for _, e := range unsettled {
			if e.Client.Service == p.Service || e.Server.Service == p.Service {
				addUnsettled(&row, e.Server.String(), flow.PortName(e.Protocol, e.Port))
			}
		}
		if !row.Ready {
			notReadyCount++
		}
		out.Services = append(out.Services, row)
	}
	gaps := ev.GapsIn("")
	if len(services) > 0 { // the busiest services dominate the total, so readiness is decided per service
		out.All.Ready = notReadyCount == 0 && len(gaps) == 0
		out.All.Missing = gaps
	}
	if notReadyCount > 0 {
		notReady := fmt.Sprintf("not ready: %d of %s", notReadyCount, count.Of(len(services), "service", "services"))
		out.All.Missing = append([]string{notReady}, gaps...)
	}
	switch {
	case total.Held > 0 || len(unseen) > 0:
		out.Next = "bulkhead review"
	case out.All.Ready:
		out.Next = "bulkhead policy generate --out policies/"
	default:
		out.Next = "bulkhead learn, later"
	}
	return out
}

// addUnsettled records that a port of a server may change. It names only the first such port of each server.
func addUnsettled(row *api.ServiceLearning, server, port string) {
	if slices.Contains(row.Unsettled, server) {
		return
	}
	row.Ready = false
	row.Unsettled = append(row.Unsettled, server)
	row.Missing = append(row.Missing, fmt.Sprintf("%s of %s may change at its next start: restart it, or declare the port",
		port, server))
}

// progress returns flow.ProgressOf for the services that are running or have edges.
func (ob *Observer) progress(ev *Evidence) (total flow.Progress, services []flow.Progress) {
	started := map[identity.Service]bool{}
	running := map[identity.Service]time.Time{}
	for s, r := range ev.Services {
		started[s] = r.StartSeen
		running[s] = r.Since
	}
	total, services = flow.ProgressOf(ev.Edges, started, ob.now())
	known := ob.services(ev.Edges)
	services = slices.DeleteFunc(services, func(p flow.Progress) bool { return known.IsGone(p.Service) })
	for _, p := range services {
		delete(running, p.Service)
	}
	for s, since := range running { // the remaining services have no edges
		services = append(services, flow.Progress{Service: s, Since: since, StartSeen: started[s], Unseen: 1})
	}

	ob.recordReadiness(services, ev.Services)
	for i := range services {
		services[i] = ob.withReadiness(services[i])
	}
	slices.SortFunc(services, func(a, b flow.Progress) int { return resolve.CompareServices(a.Service, b.Service) })
	return total, services
}

// enoughCalls is the number of connections from which a service is ready, unless some of its edges are rare or recent.
const enoughCalls = 150

func learningRow(p flow.Progress) api.ServiceLearning {
	out := api.ServiceLearning{
		Edges:         p.Edges,
		Once:          p.Once,
		Connections:   p.Calls,
		Runs:          p.Runs,
		StartSeen:     p.StartSeen,
		Held:          p.Held,
		Unseen:        p.Unseen,
		EnoughTraffic: p.EnoughTraffic,
		Ready:         p.Ready && p.Held == 0,
	}
	if !p.Since.IsZero() {
		out.Since = &p.Since
	}
	if !p.LastNew.IsZero() {
		out.LastNew = &p.LastNew
	}
	missing := func(format string, args ...any) { out.Missing = append(out.Missing, fmt.Sprintf(format, args...)) }
	percent := math.Ceil(100 * p.Unseen)
	switch {
	case p.Ready: // no traffic is missing
	case p.Calls == 0:
		missing("no connection was seen")
	case percent > 1 && p.Once == 0 && p.Calls < enoughCalls:
		missing("only %s seen", count.Of(p.Calls, "connection was", "connections were"))
	case percent > 1:
		missing("up to %.0f %% of calls may be new", percent)
	case p.StartSeen:
		missing("not observed long enough")
	}
	if !p.StartSeen {
		missing("no start was seen: restart a workload")
	}
	if p.Held > 0 {
		missing("held for review: %d", p.Held)
	}
	return out
}

// uncalledPorts returns the listening ports of each service that have no edge.
func uncalledPorts(ev *Evidence) map[identity.Service][]string {
	called := map[flow.Key]bool{}
	out := map[identity.Service][]string{}
	for i := range ev.Edges {
		e := &ev.Edges[i]
		called[flow.Key{Server: e.Server, Protocol: e.Protocol, Port: e.Port}] = true
	}
	for s, r := range ev.Services {
		for _, p := range r.Listening {
			if !called[flow.Key{Server: flow.End{Kind: identity.Pod, Service: s}, Protocol: p.Protocol, Port: p.Port}] {
				out[s] = append(out[s], flow.PortName(p.Protocol, p.Port))
			}
		}
	}
	return out
}

// NotReady returns the first reason why each service is not ready for enforcement.
func (ob *Observer) NotReady(ev *Evidence) map[identity.Service]string {
	out := map[identity.Service]string{}
	for _, row := range ob.learning(ev).Services {
		if s, err := identity.ParseService(row.Service); err == nil && !row.Ready {
			out[s] = row.Missing[0]
		}
	}
	return out
}
