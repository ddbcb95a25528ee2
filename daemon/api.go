package daemon

import (
	"context"
	"encoding/json"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Audit returns the newest lines of the audit log, oldest first.
func (d *Daemon) Audit(ctx context.Context, limit int) ([]api.AuditEntry, error) {
	return d.node.Query.Audit(ctx, limit)
}

// VerifyAudit checks the chain of the audit log.
func (d *Daemon) VerifyAudit(ctx context.Context) (api.AuditReport, error) {
	return d.node.Query.VerifyAudit(ctx)
}

// History lists the generations that are kept, newest first.
func (d *Daemon) History(ctx context.Context, limit int) ([]api.Generation, error) {
	return d.node.Desired.PolicyHistory(ctx, limit)
}

// Generation returns one generation with its changes.
func (d *Daemon) Generation(ctx context.Context, n uint64) (api.Generation, error) {
	return d.node.Desired.Generation(ctx, n)
}

// Confirm keeps the change that awaits confirmation.
func (d *Daemon) Confirm(ctx context.Context, r api.ConfirmRequest) (api.Pending, error) {
	return d.node.Desired.Confirm(ctx, r)
}

// Names lists the names that the workloads of the nodes in scope learned from DNS responses.
func (d *Daemon) Names(ctx context.Context) ([]api.Name, error) {
	return d.node.Query.Names(ctx)
}

// CNI executes a request of the plugin. Errors are [api.Error].
func (d *Daemon) CNI(ctx context.Context, req api.CNIRequest) error {
	return d.node.Attach.CNI(ctx, req)
}

// Unprotected lists the containers of this node that run without rules now.
func (d *Daemon) Unprotected(ctx context.Context) ([]api.Unprotected, error) {
	return d.node.Query.Unprotected(ctx)
}

// Adopt applies rules to running containers that have none, regardless of the mode of their service.
func (d *Daemon) Adopt(ctx context.Context, r api.AdoptRequest) ([]api.Unprotected, error) {
	return d.node.Query.Adopt(ctx, r)
}

// Review lists held edges and earlier decisions.
func (d *Daemon) Review(ctx context.Context) (api.Review, error) {
	return d.node.Query.Review(ctx)
}

// Lookups returns the outside names that services look up.
func (d *Daemon) Lookups(ctx context.Context) (api.Lookups, error) { return d.node.Query.Lookups(ctx) }

// Services lists the known services with their names.
func (d *Daemon) Services(ctx context.Context, namespace string) ([]api.Service, error) {
	return d.node.Query.Services(ctx, namespace)
}

// Routes evaluates the calls that Ingresses and Gateway API routes declare.
func (d *Daemon) Routes(ctx context.Context) (api.Routes, error) {
	return d.node.Query.Routes(ctx)
}

// Decide accepts or refuses one held edge, or all held edges of a client. A decision can be reversed and is shared
// with other nodes.
func (d *Daemon) Decide(ctx context.Context, r api.ReviewRequest) (api.Review, error) {
	return d.node.Observer.Decide(ctx, r)
}

// Learning reports the learning progress of each service.
func (d *Daemon) Learning(ctx context.Context) (api.Learning, error) {
	return d.node.Observer.Learning(ctx)
}

// ExportEdges returns the learned edges of the cluster as a file for another cluster.
func (d *Daemon) ExportEdges(ctx context.Context) (string, error) {
	d.node.Hub.ReportMissing(ctx)
	return d.node.Observer.ExportEdges(ctx)
}

// ImportEdges adds the edges that another cluster learned to the graph and the baseline.
func (d *Daemon) ImportEdges(ctx context.Context, r api.ImportRequest) (api.ImportResult, error) {
	return d.node.Observer.ImportEdges(ctx, r)
}

// Flows returns recent flows, newest last.
func (d *Daemon) Flows(ctx context.Context, q api.FlowQuery) ([]api.Flow, error) {
	return d.node.Query.Flows(ctx, q)
}

// Records returns a page of the recorded history.
func (d *Daemon) Records(ctx context.Context, q api.RecordQuery) (api.Records, error) {
	return d.node.Query.Records(ctx, q)
}

// FollowFlows streams matching flows until ctx ends.
func (d *Daemon) FollowFlows(ctx context.Context, q api.FlowQuery, send func(api.Flow) error) error {
	return d.node.Query.FollowFlows(ctx, q, send)
}

// Alerts returns the retained alerts as JSON, newest last.
func (d *Daemon) Alerts(ctx context.Context, kind string, limit int) ([]json.RawMessage, error) {
	return d.node.Alerting.Alerts(ctx, kind, limit)
}

// FollowAlerts sends up to limit past alerts and then each new one until ctx ends.
func (d *Daemon) FollowAlerts(ctx context.Context, kind string, limit int, send func(json.RawMessage) error) error {
	return d.node.Alerting.FollowAlerts(ctx, kind, limit, send)
}

// MarkAlert acknowledges or mutes an alert, learns its connections, or cuts off its workloads.
func (d *Daemon) MarkAlert(ctx context.Context, m api.AlertMark) (api.AlertMarked, error) {
	return d.node.Query.MarkAlert(ctx, m)
}

// Quarantines lists the quarantines of all nodes.
func (d *Daemon) Quarantines(ctx context.Context) (api.Quarantines, error) {
	return d.node.Query.Quarantines(ctx)
}

// Quarantine sets or lifts quarantines, and waits until the nodes of their workloads confirm that.
func (d *Daemon) Quarantine(ctx context.Context, r api.QuarantineRequest) (api.QuarantineResult, error) {
	return d.node.Query.Quarantine(ctx, r)
}

// ClusterForget removes a node permanently, or allows it to rejoin.
func (d *Daemon) ClusterForget(ctx context.Context, r api.ClusterForget) (api.ClusterForget, error) {
	return d.node.Cluster.ClusterForget(ctx, r)
}

// ClusterKeys runs a key operation on all nodes. The report has the keys of each node and any failure.
func (d *Daemon) ClusterKeys(ctx context.Context, o api.KeyOrder) (api.KeyReport, error) {
	return d.node.Cluster.ClusterKeys(ctx, o)
}

// ClusterLeave sets whether the node leaves the cluster when the daemon stops.
func (d *Daemon) ClusterLeave(ctx context.Context, r api.ClusterLeave) (api.ClusterLeave, error) {
	return d.node.Cluster.ClusterLeave(ctx, r)
}

// ClusterStatus queries every live member and returns the state of the cluster.
func (d *Daemon) ClusterStatus(ctx context.Context) (api.ClusterStatus, error) {
	return d.node.Cluster.ClusterStatus(ctx)
}

// ClusterForce asks all nodes which of this node's policies are active there.
func (d *Daemon) ClusterForce(ctx context.Context) (api.ClusterForce, error) {
	return d.node.Cluster.ClusterForce(ctx)
}

// Explain returns the verdict for a connection and the reasons.
func (d *Daemon) Explain(ctx context.Context, r api.ExplainRequest) (api.Explanation, error) {
	return d.node.Query.Explain(ctx, r)
}

// Graph returns the learned edges and the running services.
func (d *Daemon) Graph(ctx context.Context) (api.Graph, error) {
	return d.node.Query.Graph(ctx)
}

// Generate returns policies that allow the learned edges.
func (d *Daemon) Generate(ctx context.Context, namespace, service, format string) (string, error) {
	return d.GenerateWith(ctx, api.GenerateRequest{Namespace: namespace, Service: service, Format: format})
}

// GenerateOpen is like Generate, but does not isolate a direction in which no connection was observed.
func (d *Daemon) GenerateOpen(ctx context.Context, namespace, service, format string) (string, error) {
	return d.GenerateWith(ctx, api.GenerateRequest{Namespace: namespace, Service: service, Format: format, OpenSilent: true})
}

// GenerateWith is Generate with all options.
func (d *Daemon) GenerateWith(ctx context.Context, r api.GenerateRequest) (string, error) {
	return d.node.Query.Generate(ctx, r)
}

// Patch turns an intent into edits of policies. It changes nothing.
func (d *Daemon) Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	return d.node.Query.Patch(ctx, r)
}

// Exposure compares what policies and modes permit with the learned edges.
func (d *Daemon) Exposure(ctx context.Context, r api.ExposureRequest) (api.Exposure, error) {
	return d.node.Query.Exposure(ctx, r)
}

// Captures lists the captures of alerts.
func (d *Daemon) Captures(ctx context.Context, r api.CapturesRequest) ([]api.Capture, error) {
	return d.node.Query.Captures(ctx, r)
}

// ReadCapture returns a part of a capture.
func (d *Daemon) ReadCapture(ctx context.Context, r api.CaptureRead) (api.CapturePart, error) {
	return d.node.Query.ReadCapture(ctx, r)
}

// Propose returns policies that allow the learned edges, with the reason for each rule.
func (d *Daemon) Propose(ctx context.Context, r api.ProposalRequest) (api.Proposal, error) {
	return d.node.Query.Propose(ctx, r)
}

// ForgetEdges removes the learned edges of a service or namespace from the cluster.
func (d *Daemon) ForgetEdges(ctx context.Context, r api.ForgetRequest) (api.ForgetResult, error) {
	return d.node.Observer.ForgetEdges(ctx, r)
}

// ObjectHistory returns the recent changes to policies and modes in the Kubernetes API.
func (d *Daemon) ObjectHistory(ctx context.Context) (api.ObjectHistory, error) {
	return d.node.Query.ObjectHistory(ctx)
}

// RecordedGraph returns the graph that the nodes recorded for a time. Its notes name the gaps.
func (d *Daemon) RecordedGraph(ctx context.Context, at time.Time) (api.Graph, error) {
	return d.node.Query.RecordedGraph(ctx, at)
}

// GraphAt returns the edges that were known at a time, evaluated against the policies and modes of that time.
func (d *Daemon) GraphAt(ctx context.Context, at time.Time) (api.Graph, error) {
	return d.node.Query.GraphAt(ctx, at)
}

// Preview reports the effect of a request on the learned edges. It changes nothing.
func (d *Daemon) Preview(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	return d.node.Query.Preview(ctx, r)
}

// Trace sends one packet from a workload and reports the rules that it met, next to the prediction of Explain.
func (d *Daemon) Trace(ctx context.Context, r api.TraceRequest) (api.Trace, error) {
	return d.node.Query.Trace(ctx, r)
}

// Status returns a summary of the daemon.
func (d *Daemon) Status(ctx context.Context) (api.Status, error) {
	return d.node.Query.Status(ctx)
}

// AlertChange computes the rules that would allow or deny the connections of an alert. It changes nothing.
func (d *Daemon) AlertChange(ctx context.Context, r api.AlertChangeRequest) (api.AlertChange, error) {
	return d.node.Query.AlertChange(ctx, r)
}

// Rules returns the rules of a workload in nft syntax, with the owners of addresses in comments.
func (d *Daemon) Rules(ctx context.Context, name string, guard bool) (string, error) {
	return d.node.Query.Rules(ctx, name, guard)
}

// Apply changes policies and modes atomically.
func (d *Daemon) Apply(ctx context.Context, r api.ApplyRequest) (api.ApplyResult, error) {
	if d.node.Outage.Overtaken() {
		return api.ApplyResult{}, api.Errorf(api.Stopping, "the daemon is restarting to apply the emergency switch; try again")
	}
	return d.node.Query.Apply(ctx, r)
}

// DeletePolicy removes one policy that was applied through the API.
func (d *Daemon) DeletePolicy(ctx context.Context, kind, namespace, name string) error {
	return d.node.Query.DeletePolicy(ctx, kind, namespace, name)
}

// SetMode sets the mode of a service, or of all with "*". It returns when the local workloads have applied it.
func (d *Daemon) SetMode(ctx context.Context, want api.ServiceMode) (api.ServiceMode, error) {
	return d.node.Query.SetMode(ctx, want)
}

// Policies lists the active policies and the shadows.
func (d *Daemon) Policies(ctx context.Context) ([]api.Policy, error) {
	return d.node.Query.Policies(ctx)
}

// Modes lists the default mode and the mode of every known service.
func (d *Daemon) Modes(ctx context.Context) ([]api.ServiceMode, error) {
	return d.node.Query.Modes(ctx)
}

// Workloads lists all known workloads, with the active rules of local ones.
func (d *Daemon) Workloads(ctx context.Context) ([]api.Workload, error) {
	return d.node.Query.Workloads(ctx)
}
