package sink

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"

	logs "go.opentelemetry.io/proto/slim/otlp/logs/v1"
)

// DeliverRows posts rows of the history as JSON lines. Each row is a JSON object without a line end.
func (w *webhookSink) DeliverRows(ctx context.Context, _, _, _ string, rows [][]byte) error {
	body := append(bytes.Join(rows, []byte("\n")), '\n')
	sum := sha256.Sum256(body) // a receiver may discard a message whose ID it knows
	return w.postSigned(ctx, "rows_"+hex.EncodeToString(sum[:16]), "application/x-ndjson", body)
}

// DeliverRows sends a log record for each row of the history.
func (s *otlpSink) DeliverRows(ctx context.Context, node, version, stream string, rows [][]byte) error {
	records := make([]*logs.LogRecord, len(rows))
	for i, row := range rows {
		records[i] = rowRecord(row)
	}
	return s.export(ctx, logsRequest(node, version, "history", "bulkhead."+stream, records...))
}

// rowRecord returns a record whose body is the row, and whose attributes are the fields that alerts have too.
func rowRecord(row []byte) *logs.LogRecord {
	var r struct {
		ID, Kind, Verdict, Protocol      string
		Client, ClientWorkload, ClientIP string
		Server, ServerWorkload, ServerIP string
		Port                             int64
		Time, Last                       time.Time
	}
	_ = json.Unmarshal(row, &r) // a field of another type is still in the body

	// A row is written at its end. A gap may report that rows were too old, so it must not be too old itself.
	now := time.Now()
	at := cmp.Or(r.Last, r.Time)
	if r.Kind == "gaps" {
		at = now
	}
	record := &logs.LogRecord{
		TimeUnixNano:         uint64(at.UnixNano()),
		ObservedTimeUnixNano: uint64(now.UnixNano()),
		SeverityNumber:       logs.SeverityNumber_SEVERITY_NUMBER_INFO,
		EventName:            "bulkhead." + r.Kind,
		Body:                 text(string(row)),
		Attributes: attributes(
			"log.record.uid", r.ID,
			"bulkhead.verdict", r.Verdict,
			"bulkhead.client.service", r.Client,
			"bulkhead.client.workload", r.ClientWorkload,
			"source.address", r.ClientIP,
			"bulkhead.server.service", r.Server,
			"bulkhead.server.workload", r.ServerWorkload,
			"destination.address", r.ServerIP,
			"network.transport", strings.ToLower(r.Protocol),
		),
	}
	if r.Port != 0 {
		record.Attributes = append(record.Attributes, number("destination.port", r.Port))
	}
	return record
}
