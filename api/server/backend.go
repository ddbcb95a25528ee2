package server

import (
	"context"
	"encoding/json"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Backend is the daemon's side of the methods of [api.Client]. They are called concurrently.
//
// An *[api.Error] reaches the caller unchanged, and any other error becomes api.Internal. ctx ends when the caller
// disconnects.
//
// FollowFlows and FollowAlerts send past items, then each new one, and return when ctx ends. send never blocks, so it
// may be called under a lock. It fails if the reader is too slow or gone. ctx then ends too, so a backend may ignore
// the error.
type Backend interface {
	Status(ctx context.Context) (api.Status, error)
	Workloads(ctx context.Context) ([]api.Workload, error)
	Rules(ctx context.Context, workload string, guard bool) (string, error)
	Flows(ctx context.Context, q api.FlowQuery) ([]api.Flow, error)
	FollowFlows(ctx context.Context, q api.FlowQuery, send func(api.Flow) error) error
	Names(ctx context.Context) ([]api.Name, error)
	Graph(ctx context.Context) (api.Graph, error)
	Policies(ctx context.Context) ([]api.Policy, error)
	Apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error)
	Preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error)
	History(ctx context.Context, limit int) ([]api.Generation, error)
	Generation(ctx context.Context, n uint64) (api.Generation, error)
	Confirm(ctx context.Context, r api.ConfirmRequest) (api.Pending, error)
	DeletePolicy(ctx context.Context, kind, namespace, name string) error
	Generate(ctx context.Context, namespace, service, format string) (string, error)
	Modes(ctx context.Context) ([]api.ServiceMode, error)
	SetMode(ctx context.Context, m api.ServiceMode) (api.ServiceMode, error)
	Alerts(ctx context.Context, kind string, limit int) ([]json.RawMessage, error)
	FollowAlerts(ctx context.Context, kind string, limit int, send func(json.RawMessage) error) error
	Explain(ctx context.Context, r api.ExplainRequest) (api.Explanation, error)
	Trace(ctx context.Context, r api.TraceRequest) (api.Trace, error)
	ClusterStatus(ctx context.Context) (api.ClusterStatus, error)
	ClusterForce(ctx context.Context) (api.ClusterForce, error)
	ClusterForget(ctx context.Context, r api.ClusterForget) (api.ClusterForget, error)
	ClusterLeave(ctx context.Context, r api.ClusterLeave) (api.ClusterLeave, error)
	ClusterKeys(ctx context.Context, o api.KeyOrder) (api.KeyReport, error)
	CNI(ctx context.Context, r api.CNIRequest) error
}

// AlertBackend is an optional extension of Backend that acts on alerts.
type AlertBackend interface {
	MarkAlert(ctx context.Context, m api.AlertMark) (api.AlertMarked, error)
	AlertChange(ctx context.Context, r api.AlertChangeRequest) (api.AlertChange, error)
}

// captureReader is an optional extension of Backend that serves the packets that responses captured.
type captureReader interface {
	Captures(ctx context.Context, r api.CapturesRequest) ([]api.Capture, error)
	ReadCapture(ctx context.Context, r api.CaptureRead) (api.CapturePart, error)
}

// lookupLister is an optional extension of Backend that serves the DNS lookups of services.
type lookupLister interface {
	Lookups(ctx context.Context) (api.Lookups, error)
}

// serviceLister is an optional extension of Backend that serves the directory of services.
type serviceLister interface {
	Services(ctx context.Context, namespace string) ([]api.Service, error)
}

// routeLister is an optional extension of Backend that serves the routes of a Kubernetes cluster.
type routeLister interface {
	Routes(ctx context.Context) (api.Routes, error)
}

// AdoptBackend is an optional extension of Backend for containers that run without rules.
type AdoptBackend interface {
	Unprotected(ctx context.Context) ([]api.Unprotected, error)
	Adopt(ctx context.Context, r api.AdoptRequest) ([]api.Unprotected, error)
}

// AuditBackend is an optional extension of Backend that serves the audit log.
type AuditBackend interface {
	Audit(ctx context.Context, limit int) ([]api.AuditEntry, error)
	VerifyAudit(ctx context.Context) (api.AuditReport, error)
}

// LearningBackend is an optional extension of Backend that serves the progress of learning, the review and the learned
// edges.
type LearningBackend interface {
	Learning(ctx context.Context) (api.Learning, error)
	Review(ctx context.Context) (api.Review, error)
	Decide(ctx context.Context, r api.ReviewRequest) (api.Review, error)
	ExportEdges(ctx context.Context) (string, error)
	ImportEdges(ctx context.Context, r api.ImportRequest) (api.ImportResult, error)
}

// pastGraphReader is a Backend that can return the graph of an earlier time. It is separate because other programs implement
// Backend.
type pastGraphReader interface {
	GraphAt(ctx context.Context, at time.Time) (api.Graph, error)
}

// graphRecorder is a Backend that can return the graph that its history has for a time.
type graphRecorder interface {
	RecordedGraph(ctx context.Context, at time.Time) (api.Graph, error)
}

// openGenerator is a Backend that can leave directions without traffic open. It is separate because other programs
// implement Backend.
type openGenerator interface {
	GenerateOpen(ctx context.Context, namespace, service, format string) (string, error)
}

// optionGenerator is a Backend that supports all options of generation.
type optionGenerator interface {
	GenerateWith(ctx context.Context, r api.GenerateRequest) (string, error)
}

// proposer is a Backend that gives the reasons for generated rules.
type proposer interface {
	Propose(ctx context.Context, r api.ProposalRequest) (api.Proposal, error)
}

// patcher is a Backend that turns intents into edits of policies.
type patcher interface {
	Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error)
}

// ruleChecker is a Backend that can compare the kernel with the desired rules.
type ruleChecker interface {
	CheckRules(ctx context.Context) ([]api.RuleProblem, error)
}

// objectHistoryReader is a Backend that remembers changes in the Kubernetes API.
type objectHistoryReader interface {
	ObjectHistory(ctx context.Context) (api.ObjectHistory, error)
}

// recordReader is a Backend that keeps a history.
type recordReader interface {
	Records(ctx context.Context, q api.RecordQuery) (api.Records, error)
}

// exposureMeasurer is a Backend that compares permissions with traffic.
type exposureMeasurer interface {
	Exposure(ctx context.Context, r api.ExposureRequest) (api.Exposure, error)
}

// quarantiner is a Backend that can cut workloads off.
type quarantiner interface {
	Quarantines(ctx context.Context) (api.Quarantines, error)
	Quarantine(ctx context.Context, r api.QuarantineRequest) (api.QuarantineResult, error)
}

// edgeForgetter is a Backend that can remove learned edges.
type edgeForgetter interface {
	ForgetEdges(ctx context.Context, r api.ForgetRequest) (api.ForgetResult, error)
}

// The client has the same methods as a backend.
var _ interface {
	Backend
	AlertBackend
	AdoptBackend
	AuditBackend
	LearningBackend
} = (*api.Client)(nil)
