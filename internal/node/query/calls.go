package query

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/fanout"
)

// calls are the queries that nodes serve for each other. Their names are part of the protocol.
type calls struct {
	status   *fanout.Call[struct{}, api.Status]
	flows    *fanout.Call[flowsRequest, flowsResponse]
	counters *fanout.Call[struct{}, []edgeCounters]
	rules    *fanout.Call[rulesRequest, string]
	audit    *fanout.Call[auditRequest, []api.AuditEntry]
	verify   *fanout.Call[struct{}, api.AuditReport]
	trace    *fanout.Call[api.TraceRequest, api.Trace]
	expect   *fanout.Call[dataplane.Expected, struct{}]
	arrival  *fanout.Call[dataplane.Expected, [2]api.TraceStep]
}

func (q *Service) registerCalls() {
	q.calls = calls{
		status:   fanout.Register(q.hub, "status", q.localStatus),
		flows:    fanout.Register(q.hub, "flows", q.localFlows),
		counters: fanout.Register(q.hub, "edge-counters", q.localCounters),
		rules:    fanout.Register(q.hub, "rules", q.localRules),
		audit:    fanout.Register(q.hub, "audit", q.localAudit),
		verify: fanout.Register(q.hub, "audit-verify", func(ctx context.Context, _ struct{}) (api.AuditReport, error) {
			return q.audit.VerifyAudit(ctx)
		}),
		trace:   fanout.Register(q.hub, "trace", q.localTrace),
		expect:  fanout.Register(q.hub, "trace-expect", q.expectProbe),
		arrival: fanout.Register(q.hub, "trace-arrival", q.probeArrival),
	}
}
