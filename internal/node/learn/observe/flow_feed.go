package observe

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	records "github.com/bulkhead-firewall/bulkhead/internal/model/history"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/feed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Flows returns the recent flows of this node, newest last. See [feed.Feed.Last] for the cursors.
func (ob *Observer) Flows(q api.FlowQuery, after *feed.Cursor) ([]api.Flow, feed.Cursor) {
	flows, end := ob.flows.Last(q.Limit, after, ob.matches(q))
	return ob.WithAppProtocols(flows), end
}

// FollowFlows streams matching flows until ctx ends.
func (ob *Observer) FollowFlows(ctx context.Context, q api.FlowQuery, send func(api.Flow) error) error {
	return ob.flows.Each(ctx, q.Limit, ob.matches(q), send)
}

func (ob *Observer) matches(q api.FlowQuery) func(api.Flow) bool {
	filter := records.FlowFilter(q, ob.index.View()) // the view's remembered services stay current
	return func(f api.Flow) bool { return filter.Call(&f) }
}

// eventNames has the values of [api.Flow.Event].
var eventNames = [...]string{
	flow.NewConnection: "birth",
	flow.Denied:        "denied",
	flow.Spoof:         "spoof",
	flow.Raw:           "raw",
	flow.Usage:         "birth", // further connections
}

// flowRow converts a case for `bulkhead flows`. The history adds the mode and the rule.
func flowRow(c *alert.Case) api.Flow {
	r := &c.Record
	row := api.Flow{
		Time:     r.Time,
		Workload: r.Workload,
		Client:   c.Client.String(),
		ClientIP: addrText(c.Client),
		Server:   c.Server.String(),
		ServerIP: addrText(c.Server),
		Protocol: r.Protocol.String(),
		Port:     r.Port,
		Verdict:  r.Verdict.String(),
		Count:    r.Count,
		Event:    eventNames[r.Event],
	}
	if r.Direction == policy.Egress || r.Direction == policy.Ingress {
		row.Direction = r.Direction.String()
	}
	if w := c.Workload; w != nil {
		row.Workload = w.Namespace + "/" + w.Name
	}
	if len(c.Names) > 0 && c.Server.Kind == identity.World {
		row.Name = c.Names[0]
	}
	row.Process = apirow.Process(c.Process)
	row.AppProtocol = c.Sighting.Application.Name
	row.ClientWorkload, row.ServerWorkload = workloadName(c.Client), workloadName(c.Server)
	row.Estimated = r.Event == flow.Usage || r.Repeat || !r.CountedSince.IsZero() || r.Late
	if r.Activity > 0 {
		row.Open, row.Estimated = true, false
	}

	if len(c.Backends) > 0 && c.Backends[0].Workload != nil {
		if service := c.Backends[0].Workload.Service.String(); service != row.Server {
			row.Backend = service
		}
		if port := c.Backends[0].Port; port != row.Port {
			row.BackendPort = port
		}
	}
	return row
}

func workloadName(p identity.Peer) string {
	if p.Workload == nil {
		return ""
	}
	return p.Workload.Namespace + "/" + p.Workload.Name
}

func addrText(p identity.Peer) string {
	if !p.Addr.IsValid() {
		return ""
	}
	return p.Addr.String()
}
