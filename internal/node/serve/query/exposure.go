package query

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
)

// shortIdle is the idle time below which it matters that gossip reports the last use of an edge up to ten minutes late.
const shortIdle = 24 * time.Hour

// Exposure compares what policies and modes permit with the traffic of all nodes.
func (q *Service) Exposure(ctx context.Context, r api.ExposureRequest) (api.Exposure, error) {
	var table *state.Table
	var running sync.WaitGroup
	running.Go(func() { table, _ = q.Protection.All(ctx) }) // ev names the nodes that do not answer
	ev := q.Observer.Evidence(ctx)
	running.Wait()
	if idle, err := time.ParseDuration(r.Idle); err == nil && idle < shortIdle { // exposure.Of reports an error
		ev.Gaps = append(ev.Gaps, q.updateLastUse(ctx, ev.Edges, ev.Absences)...)
	}

	in := &exposure.Input{
		State:      table.State.At(ev.View),
		Edges:      ev.Edges,
		Unseen:     ev.Unseen,
		Services:   q.directoryOf(ctx, ev.View, ev),
		Gaps:       ev.Gaps,
		Absences:   ev.Absences,
		Now:        q.Now(),
		Protection: table.Services(),
		Generator: flow.Options{
			LabelOrder:   q.Config.LabelOrder,
			Nodes:        q.Cluster.Observers(),
			RouteParents: ev.RouteParents,
			Listening:    map[identity.Service][]identity.ContainerPort{},
		},
	}
	for s, report := range ev.Services {
		in.Generator.Listening[s] = report.Listening
	}
	if r.Idle != "" {
		counts, err := q.Shadows.Collect(ctx, api.AllNodes)
		if err != nil {
			return api.Exposure{}, err
		}
		in.Counted = counts.RuleStats
	}
	out, err := exposure.Of(in, r)
	restrictions := table.Restrictions(table.State.View.Past(in.Now))
	for i, row := range out.Services {
		service, _ := identity.ParseService(row.Service) // it is a stored name
		out.Services[i].Restrictions = restrictions[service]
	}
	if err == nil {
		err = errors.Join(q.addLookupProblems(ctx, out.Services), q.addProbeLimits(ctx, in.State, out.Services))
	}
	return out, err
}
