package observe

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
)

// Edges outlast their node, but readiness needs more. Other nodes have its counts only as of their last doubling, and
// the archive keeps the highest count instead of the sum. The start and the age of a workload are in no edge. So the
// ledger keeps the readiness of each service.

// readinessEvery is the interval at which readiness is recorded without a query.
const readinessEvery = 10 * time.Minute

// readiness is the part of the progress of a service that must not be lost with a node.
type readiness struct {
	Day       time.Time `json:"day"`                 // on which it was last confirmed
	Since     time.Time `json:"since,omitzero"`      // when its first workload was seen
	StartSeen bool      `json:"startSeen,omitempty"` // of any of its workloads
	Enough    edgeSet   `json:"enough,omitzero"`     // the latest edges with which its counts sufficed
}

// edgeSet describes the edges of a service. An edge that is learned, or learned again, increases one of its fields.
type edgeSet struct {
	LastNew time.Time `json:"lastNew"`
	Edges   int       `json:"edges"`
}

var readinessRules = ledger.Rules[readiness]{
	Merge: readiness.with,
	Until: func(a readiness) time.Time { return a.Day.Add(flow.QuietEnough + 24*time.Hour) }, // then its edges suffice by their age
	Bytes: 4 << 20,
}

func (a readiness) with(o readiness) readiness {
	a.Day = ordered.Later(a.Day, o.Day)
	a.Since = ordered.Earlier(cmp.Or(a.Since, o.Since), cmp.Or(o.Since, a.Since))
	a.StartSeen = a.StartSeen || o.StartSeen
	if cmp.Or(a.Enough.LastNew.Compare(o.Enough.LastNew), cmp.Compare(a.Enough.Edges, o.Enough.Edges)) < 0 {
		a.Enough = o.Enough
	}
	return a
}

// routineReadiness records the readiness of the services, also while no user asks, until ctx ends.
func (ob *Observer) routineReadiness(ctx context.Context) {
	if ob.readiness == nil {
		return
	}
	_ = routine.Every(ctx, readinessEvery, func() {
		local := ob.localServices(ob.index.View()) // so that not every node sends every record
		_, services := flow.ProgressOf(ob.Edges(), nil, ob.now())
		services = slices.DeleteFunc(services, func(p flow.Progress) bool {
			_, runsHere := local[p.Service]
			return !runsHere
		})
		ob.recordReadiness(services, local)
	})
}

// recordReadiness adds the progress of services, and the reports about their workloads, to the ledger.
func (ob *Observer) recordReadiness(services []flow.Progress, running map[identity.Service]ServiceReport) {
	today := ob.now().UTC().Truncate(24 * time.Hour) // so that a record changes rarely
	for s, r := range running {
		ob.readiness.Add(s.String(), readiness{Day: today, Since: r.Since.UTC(), StartSeen: r.StartSeen})
	}
	for _, p := range services {
		if p.EnoughTraffic && p.Unseen <= threshold.MaxUnseen && ob.now().Sub(p.LastNew) < flow.QuietEnough {
			ob.readiness.Add(p.Service.String(), readiness{Day: today, Enough: edgeSet{p.LastNew.UTC(), p.Edges}})
		}
	}
}

// withReadiness returns the progress of a service, raised to its earlier readiness. Counts that sufficed once do so
// until it has a new edge.
func (ob *Observer) withReadiness(p flow.Progress) flow.Progress {
	a := ob.readiness.Get(p.Service.String())
	if p.Edges > 0 && p.Edges <= a.Enough.Edges && !p.LastNew.After(a.Enough.LastNew) {
		p.EnoughTraffic = true
		p.Unseen = min(p.Unseen, threshold.MaxUnseen)
	}
	if p.Edges == 0 {
		if !a.Since.IsZero() && !ob.IsForgotten(p.Service) {
			p.Since = ordered.Earlier(p.Since, a.Since)
		}
		p.EnoughTraffic = ob.now().Sub(p.Since) >= flow.QuietEnough
	}
	p.StartSeen = p.StartSeen || a.StartSeen
	p.Ready = p.EnoughTraffic && p.StartSeen
	return p
}
