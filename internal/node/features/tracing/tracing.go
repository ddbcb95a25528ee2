// Package tracing exports policy changes as OpenTelemetry traces.
package tracing

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/text/secret"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// Exporter queues traces and sends them to the configured collector.
type Exporter struct {
	cfg       *config.Config
	health    *health.Status
	desired   *desired.State
	dataplane *dataplane.Manager

	spans chan *collector.ExportTraceServiceRequest
}

// New creates the Exporter.
func New(e env.Env, desired *desired.State, dp *dataplane.Manager) *Exporter {
	return &Exporter{
		cfg:       e.Config,
		health:    e.Health,
		desired:   desired,
		dataplane: dp,
		spans:     make(chan *collector.ExportTraceServiceRequest, spansQueued),
	}
}

const (
	// spansQueued limits the queued traces. Further ones are dropped.
	spansQueued = 64
	// spansTimeout limits one request to the collector.
	spansTimeout = 10 * time.Second
	// workloadSpans limits the workloads in one trace to the slowest.
	workloadSpans = 50
)

// Run sends traces until ctx ends.
func (ex *Exporter) Run(ctx context.Context) {
	client := &http.Client{
		Timeout:       spansTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	defer client.CloseIdleConnections()
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-ex.spans:
			err := sendSpans(ctx, client, string(ex.cfg.Traces)+"/v1/traces", r)
			ex.health.WarnIf("traces", err != nil, "traces of changes are not delivered: %v", err)
		}
	}
}

func sendSpans(ctx context.Context, client *http.Client, to string, spans *collector.ExportTraceServiceRequest) error {
	body, err := proto.Marshal(spans)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return secret.Mask{}.Error(err)
	}
	r.Header.Set("Content-Type", "application/x-protobuf")
	response, err := client.Do(r)
	if err != nil {
		return secret.Of(r, to).Error(err)
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, 1<<16) // so that the connection can be used again
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the collector returned %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return nil
}

// Export queues the trace of a plan whose rollout started at begin. synced is the number of workloads that applied it.
func (ex *Exporter) Export(p *desired.Plan, begin time.Time, synced int) {
	if ex.cfg.Traces == "" {
		return
	}
	all := ex.dataplane.Workloads()
	end := time.Now()
	t := newPolicyTrace(p)
	root := t.add(nil, "policy change", p.Began, end,
		"bulkhead.change.cause", p.Cause,
		"bulkhead.policy.generation", fmt.Sprint(ex.desired.Snapshot().Generation),
		"bulkhead.workloads", fmt.Sprintf("%d of %d", synced, len(all)))
	root.SpanId, root.ParentSpanId = t.root(p)
	if synced < len(all) {
		root.Status = &tracepb.Status{
			Code:    tracepb.Status_STATUS_CODE_ERROR,
			Message: "not all workloads have applied it; see bulkhead status",
		}
	}
	if !p.Planned.IsZero() {
		t.add(root, "plan", p.Began, p.Planned)
		t.add(root, "store", p.Planned, p.Stored)
	}
	rules := t.add(root, "rules", begin, end)
	for _, u := range slowestUpdates(all, begin) {
		t.add(rules, "workload", u.begin, u.end, "bulkhead.workload", u.workload)
	}
	select {
	case ex.spans <- t.request(ex.cfg.Node):
	default: // the queue is full
	}
}

// update is the span of one workload's change of rules.
type update struct {
	workload   string
	begin, end time.Time
}

// slowestUpdates returns the workloadSpans longest updates that began at or after since, longest first.
func slowestUpdates(workloads []dataplane.Workload, since time.Time) (out []update) {
	for _, w := range workloads {
		span := w.Active().Update
		if !span[0].Before(since) {
			out = append(out, update{workload: w.String(), begin: span[0], end: span[1]})
		}
	}
	slices.SortFunc(out, func(a, b update) int { return cmp.Compare(b.end.Sub(b.begin), a.end.Sub(a.begin)) })
	return out[:min(len(out), workloadSpans)]
}

// policyTrace is the trace of one change. Its ID derives from the replicated records, so all nodes report the same
// trace.
type policyTrace struct {
	id    [sha256.Size]byte // bytes 0-15 are the trace ID, and bytes 16-23 the ID of the writer's span
	spans []*tracepb.Span
}

func newPolicyTrace(p *desired.Plan) *policyTrace {
	t := &policyTrace{}
	first := earliestWrite(p.Records)
	if first == nil {
		_, _ = rand.Read(t.id[:]) // never fails
		return t
	}
	t.id = sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%d\x00%s", first.Class, first.Key, first.Time, first.Node))
	return t
}

// earliestWrite returns the earliest record of a policy or mode, or nil. The key breaks ties.
func earliestWrite(records []gossip.Record) (first *gossip.Record) {
	for i := range records {
		r := &records[i]
		if r.Class != desired.ClassPolicy && r.Class != desired.ClassMode {
			continue
		}
		if first == nil || cmp.Or(cmp.Compare(r.Time, first.Time), cmp.Compare(r.Key, first.Key)) < 0 {
			first = r
		}
	}
	return first
}

// request returns the message that exports the trace from a node.
func (t *policyTrace) request(node string) *collector.ExportTraceServiceRequest {
	attributes := textAttributes("service.name", "bulkheadd", "service.version", version.Release(), "host.name", node)
	scope := &common.InstrumentationScope{Name: "github.com/bulkhead-firewall/bulkhead/daemon"}
	spans := &tracepb.ResourceSpans{
		Resource:   &resource.Resource{Attributes: attributes},
		ScopeSpans: []*tracepb.ScopeSpans{{Scope: scope, Spans: t.spans}},
	}
	return &collector.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{spans}}
}

// root returns the ID of the change's span on this node. On other nodes than the writer, its parent is the writer's
// span.
func (t *policyTrace) root(p *desired.Plan) (id, parent []byte) {
	if !p.Remote {
		return t.id[16:24], nil
	}
	return newSpanID(), t.id[16:24]
}

func newSpanID() []byte {
	id := make([]byte, 8)
	_, _ = rand.Read(id)
	return id
}

func (t *policyTrace) add(parent *tracepb.Span, name string, from, to time.Time, attributes ...string) *tracepb.Span {
	s := &tracepb.Span{
		TraceId:           t.id[:16],
		SpanId:            newSpanID(),
		Name:              name,
		Kind:              tracepb.Span_SPAN_KIND_INTERNAL,
		StartTimeUnixNano: uint64(from.UnixNano()),
		EndTimeUnixNano:   uint64(to.UnixNano()),
		Attributes:        textAttributes(attributes...),
	}
	if parent != nil {
		s.ParentSpanId = parent.SpanId
	}
	t.spans = append(t.spans, s)
	return s
}

// textAttributes converts alternating keys and values.
func textAttributes(pairs ...string) (out []*common.KeyValue) {
	for i := 0; i+1 < len(pairs); i += 2 {
		value := &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(pairs[i+1], "�")}
		out = append(out, &common.KeyValue{Key: pairs[i], Value: &common.AnyValue{Value: value}})
	}
	return out
}
