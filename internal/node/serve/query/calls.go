package query

import (
	"context"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
)

// calls are the queries that nodes serve for each other. Their names are part of the protocol.
type calls struct {
	status   *fanout.Call[struct{}, api.Status]
	engines  *fanout.Call[struct{}, []api.OtherEngine]
	flows    *fanout.Call[flowsRequest, flowsResponse]
	counters *fanout.Call[struct{}, []edgeCounters]
	lookups  *fanout.Call[struct{}, nodeLookups]
	rules    *fanout.Call[rulesRequest, string]
	audit    *fanout.Call[auditRequest, []api.AuditEntry]
	verify   *fanout.Call[struct{}, api.AuditReport]
	trace    *fanout.Call[api.TraceRequest, api.Trace]
	expect   *fanout.Call[dataplane.Expected, struct{}]
	arrival  *fanout.Call[dataplane.Expected, [2]api.TraceStep]

	resolutions *fanout.Call[resolutionsRequest, []resolve.Resolution]
	ruleCheck   *fanout.Call[struct{}, []api.RuleProblem]
	captures    *fanout.Call[api.CapturesRequest, []api.Capture]
	readCapture *fanout.Call[api.CaptureRead, api.CapturePart]
	names       *fanout.Call[struct{}, []api.Name]
	unprotected *fanout.Call[struct{}, []api.Unprotected]
	adopt       *fanout.Call[adoptRequest, []api.Unprotected]

	nodeAccess *fanout.Call[bool, nodeAccess]
	hostsEntry *fanout.Call[hostsRequest, netip.Addr]
}

func (q *Service) registerCalls() {
	q.calls = calls{
		status:   fanout.Register(q.Hub, "status", q.localStatus),
		engines:  fanout.Register(q.Hub, "other-engines", q.localEngines),
		flows:    fanout.Register(q.Hub, "flows", q.localFlows),
		counters: fanout.Register(q.Hub, "edge-counters", q.localCounters),
		lookups:  fanout.Reusing(fanout.Register(q.Hub, "lookups", q.localLookups)),
		rules:    fanout.Register(q.Hub, "rules", q.localRules),
		audit:    fanout.Register(q.Hub, "audit", q.localAudit),
		verify: fanout.Register(q.Hub, "audit-verify", func(ctx context.Context, _ struct{}) (api.AuditReport, error) {
			return q.Env.Audit.VerifyAudit(ctx)
		}),
		trace:   fanout.Register(q.Hub, "trace", q.localTrace),
		expect:  fanout.Register(q.Hub, "trace-expect", q.expectProbe),
		arrival: fanout.Register(q.Hub, "trace-arrival", q.probeArrival),

		resolutions: fanout.Register(q.Hub, "resolutions", q.localResolutions),
		ruleCheck:   fanout.Register(q.Hub, "rule-check", q.localRuleCheck),
		captures:    fanout.Register(q.Hub, "captures", q.Alerting.Captures),
		readCapture: fanout.Register(q.Hub, "capture-read", q.Alerting.ReadCapture),
		names:       fanout.Register(q.Hub, "names", q.localNames),
		unprotected: fanout.Register(q.Hub, "unprotected", q.localUnprotected),
		adopt:       fanout.Register(q.Hub, "adopt", q.localAdopt),

		nodeAccess: fanout.Register(q.Hub, "node-access", q.localNodeAccess),
		hostsEntry: fanout.Register(q.Hub, "hosts-entry", q.localHostsEntry),
	}
}
