package sink

import (
	"context"
	"fmt"
	"strings"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	logs "go.opentelemetry.io/proto/slim/otlp/logs/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// otlpSink sends log records by OTLP over HTTP.
type otlpSink struct{ poster }

var otlpSeverities = map[alert.Severity]logs.SeverityNumber{
	alert.Low:      logs.SeverityNumber_SEVERITY_NUMBER_INFO,
	alert.Medium:   logs.SeverityNumber_SEVERITY_NUMBER_WARN,
	alert.High:     logs.SeverityNumber_SEVERITY_NUMBER_ERROR,
	alert.Critical: logs.SeverityNumber_SEVERITY_NUMBER_FATAL,
}

func (s *otlpSink) Deliver(ctx context.Context, m *Message) error {
	return s.export(ctx, m.otlp())
}

func (s *otlpSink) export(ctx context.Context, request *collector.ExportLogsServiceRequest) error {
	body, err := proto.Marshal(request)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	text, err := s.post(ctx, "application/x-protobuf", body, nil)
	if err != nil {
		return err
	}
	var response collector.ExportLogsServiceResponse
	if proto.Unmarshal(text, &response) == nil && response.PartialSuccess.GetRejectedLogRecords() > 0 {
		return fmt.Errorf("%w: %s", ErrRejected, excerpt(response.PartialSuccess.ErrorMessage, s.mask))
	}
	return nil
}

// otlp converts an alert to a log record. Attribute names follow the OpenTelemetry semantic conventions where possible.
func (m *Message) otlp() *collector.ExportLogsServiceRequest {
	record := &logs.LogRecord{
		TimeUnixNano:         uint64(m.Last.UnixNano()),
		ObservedTimeUnixNano: uint64(m.Time.UnixNano()),
		SeverityNumber:       otlpSeverities[m.Severity],
		SeverityText:         string(m.Severity),
		EventName:            "bulkhead.alert",
		Body:                 text(m.Reason),
		Attributes: attributes(
			"log.record.uid", m.ID,
			"bulkhead.alert.id", m.Alert.ID,
			"bulkhead.alert.kind", string(m.Kind),
			"bulkhead.alert.verdict", m.Verdict.String(),
			"bulkhead.alert.advice", m.Advice,
			"bulkhead.alert.breaks", m.Breaks,
			"bulkhead.client.service", m.Client.Service,
			"bulkhead.client.workload", m.Client.Workload,
			"source.address", address(&m.Client),
			"bulkhead.server.service", m.Server.Service,
			"bulkhead.server.workload", m.Server.Workload,
			"destination.address", address(&m.Server),
			"network.transport", transport(&m.Alert),
			"threat.technique.id", m.Technique,
		),
	}
	record.Attributes = append(record.Attributes, number("bulkhead.alert.count", int64(m.Count)))
	if m.Port != 0 {
		record.Attributes = append(record.Attributes, number("destination.port", int64(m.Port)))
	}
	return logsRequest(m.Node, m.Version, "alert", "", record)
}

// logsRequest returns a request for one stream. Loki identifies a stream by the attributes of the service, and refuses
// records that are far behind the newest one of their stream.
func logsRequest(node, version, scope, namespace string, records ...*logs.LogRecord) *collector.ExportLogsServiceRequest {
	return &collector.ExportLogsServiceRequest{ResourceLogs: []*logs.ResourceLogs{{
		Resource: &resource.Resource{Attributes: attributes(
			"service.name", "bulkheadd",
			"service.namespace", namespace,
			"service.instance.id", node,
			"service.version", version,
			"host.name", node,
		)},
		ScopeLogs: []*logs.ScopeLogs{{
			Scope:      &common.InstrumentationScope{Name: "github.com/bulkhead-firewall/bulkhead/" + scope},
			LogRecords: records,
		}},
	}}}
}

func address(p *alert.Party) string {
	if !p.Addr.IsValid() {
		return ""
	}
	return p.Addr.String()
}

func transport(a *alert.Alert) string {
	if a.Protocol == 0 {
		return ""
	}
	return strings.ToLower(a.Protocol.String())
}

// text returns a string value. It replaces invalid UTF-8, which protobuf rejects.
func text(s string) *common.AnyValue {
	return &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(s, "�")}}
}

func number(key string, n int64) *common.KeyValue {
	return &common.KeyValue{Key: key, Value: &common.AnyValue{Value: &common.AnyValue_IntValue{IntValue: n}}}
}

// attributes converts alternating keys and values, omitting empty values.
func attributes(pairs ...string) (out []*common.KeyValue) {
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			out = append(out, &common.KeyValue{Key: pairs[i], Value: text(pairs[i+1])})
		}
	}
	return out
}
