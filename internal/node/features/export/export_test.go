package export

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record/rowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

// rig is an exporter with one stream, and its receiver.
type rig struct {
	*Exporter
	t       *testing.T
	now     time.Time
	written record.Progress

	mu     sync.Mutex
	status func(rows int) int
	got    []string          // the client or the reason of each accepted row
	ids    map[string]string // the same for all offered rows, by ID
	marks  []mark

	resource map[string]string // the attributes of the last OTLP request
}

func newRig(t *testing.T, kind string) *rig {
	r := &rig{t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), ids: map[string]string{}}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	cfg := &config.Config{Node: "a", StateDir: t.TempDir(), History: config.History{Interval: time.Minute},
		Sinks: []sink.Config{{Kind: kind, URL: server.URL, Flows: true}, {Kind: kind, URL: server.URL + "/only-alerts"}}}
	log := slog.New(slog.DiscardHandler)
	calls := record.Stream{Name: "calls", Kind: api.RecordCalls, Stream: rowfile.New(filepath.Join(cfg.StateDir, "history", "calls"), 1<<20)}
	r.Exporter = &Exporter{env.Env{Config: cfg, Log: log, Health: health.New(log)}, []record.Stream{calls},
		func() record.Progress { return r.written }, wait.Patience}
	return r
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Error(err)
	}
}

func (r *rig) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	body, err := io.ReadAll(req.Body)
	r.check(err)
	lines := slices.Collect(bytes.Lines(body))
	if req.URL.Path == "/v1/logs" {
		var logs collector.ExportLogsServiceRequest
		r.check(proto.Unmarshal(body, &logs))
		lines, r.resource = nil, map[string]string{}
		for _, a := range logs.ResourceLogs[0].Resource.Attributes {
			r.resource[a.Key] = a.Value.GetStringValue()
		}
		for _, l := range logs.ResourceLogs[0].ScopeLogs[0].LogRecords {
			lines = append(lines, []byte(l.Body.GetStringValue()))
		}
	}

	status := r.status(len(lines))
	for _, line := range lines {
		var row struct{ ID, Client, Reason, Status, Kind string }
		r.check(json.Unmarshal(line, &row))
		if stream := r.resource["service.namespace"]; stream != "" && stream != "bulkhead."+row.Kind {
			r.t.Errorf("a row of the kind %s is in the stream %s", row.Kind, stream)
		}
		if row.Kind == markKind && status == http.StatusOK {
			r.marks = append(r.marks, mark{})
			r.check(json.Unmarshal(line, &r.marks[len(r.marks)-1]))
		}
		r.ids[row.ID] = cmp.Or(row.Client, row.Reason, row.Status, row.Kind)
		if status == http.StatusOK {
			r.got = append(r.got, r.ids[row.ID])
		}
	}
	w.WriteHeader(status)
}

// write adds a file with a call of each client.
func (r *rig) write(clients ...string) {
	r.now = r.now.Add(time.Hour)
	r.check(r.streams[0].Append(r.now, func(yield func(any, rowfile.Span) bool) {
		for _, c := range clients {
			if !yield(api.Flow{Time: r.now, Client: c}, rowfile.Span{First: r.now, Last: r.now}) {
				return
			}
		}
	}))
}

// sends starts and stops the exporter, and compares the rows that the receiver accepts meanwhile.
func (r *rig) sends(status func(rows int) int, want string) {
	r.t.Helper()
	r.mu.Lock()
	r.status, r.got = status, nil
	r.mu.Unlock()
	stop, err := r.Open()
	r.check(err)
	stop()

	r.mu.Lock()
	defer r.mu.Unlock()
	if got := strings.Join(r.got, " "); got != want {
		r.t.Errorf("received %q, want %q", got, want)
	}
}

func (r *rig) warns(text string) bool {
	warnings, _ := r.env.Health.Problems()
	return strings.Contains(fmt.Sprint(warnings), text)
}

func always(status int) func(int) int { return func(int) int { return status } }

func TestRowsSurviveFailuresAndRestarts(t *testing.T) {
	for kind, failures := range map[string][]int{sink.Webhook: {503, 500, 404, 400}, sink.OTLP: {503, 429, 404, 401}} {
		r := newRig(t, kind)
		r.write("a", "b")
		r.sends(always(200), "a b")
		r.write("c")
		r.write("d")
		for _, status := range failures {
			r.sends(always(status), "")
		}
		if !r.warns("cannot be exported") {
			t.Errorf("%s: no warning during the outage", kind)
		}
		r.sends(always(200), "c d")
		r.sends(always(200), "")
		maps.DeleteFunc(r.ids, func(_, row string) bool { return row == api.GapRefused })
		if len(r.ids) != 4 || r.warns("cannot be exported") {
			t.Errorf("%s: the IDs are %v; want one for each row, and no warning", kind, r.ids)
		}
	}
}

func TestRefusedRowsBecomeAGap(t *testing.T) {
	for _, c := range []struct {
		kind   string
		status int
	}{{sink.Webhook, 400}, {sink.Webhook, 422}, {sink.OTLP, 400}, {sink.OTLP, 500}} {
		r := newRig(t, c.kind)
		r.write("old", "older")
		r.write("new")
		refusals := 0
		r.sends(func(rows int) int {
			if rows == 1 {
				return 200
			}
			refusals++
			return c.status
		}, "refused new")
		if refusals != 1 || !r.warns("up to 2 were dropped") {
			t.Errorf("%v: the rows were sent %d times; want once, and a warning", c, refusals)
		}
	}
}

func TestOTLPRepeatsNoRefusedRows(t *testing.T) {
	r := newRig(t, sink.OTLP)
	r.write("a", "b")
	r.write("c", "d")
	for _, status := range []int{400, 401} {
		batches := 0
		r.sends(func(rows int) int {
			batches += rows / 2
			return status
		}, "")
		if batches != 1 {
			t.Errorf("%d: %d batches were sent, want one", status, batches)
		}
		r.sends(func(rows int) int { return map[bool]int{true: 503, false: 200}[rows == 2] }, map[int]string{400: "refused"}[status])
	}
	r.sends(always(200), "c d")
}

func TestOTLPStreams(t *testing.T) {
	r := newRig(t, sink.OTLP)
	r.write("a")
	r.sends(always(200), "a")
	if got := r.resource["service.namespace"] + " " + r.resource["service.instance.id"]; got != "bulkhead.calls a" {
		t.Errorf("the stream is %q, want that of the folder and the node", got)
	}
}

func TestLargeBatchIsSplit(t *testing.T) {
	r := newRig(t, sink.Webhook)
	r.write("a", "b", "c", "d", "e")
	r.sends(func(rows int) int { return map[bool]int{true: 413, false: 200}[rows > 2] }, "a b c d e")
	r.write("huge")
	r.write("f")
	requests := 0
	r.sends(func(int) int {
		requests++
		return map[bool]int{true: 413, false: 200}[requests == 1]
	}, "refused f")
	if !r.warns("refused rows") {
		t.Error("no warning for the refused row")
	}
}

func TestLostRowsBecomeGaps(t *testing.T) {
	for _, kind := range []string{sink.Webhook, sink.OTLP} {
		t.Run(kind, func(t *testing.T) { testLostRows(newRig(t, kind)) })
	}
}

func testLostRows(r *rig) {
	expire := func() { r.check(r.streams[0].RemoveBefore(r.now)) }
	damageFirst := func(pattern string) {
		files, _ := filepath.Glob(filepath.Join(r.env.Config.StateDir, "history", pattern))
		r.check(os.WriteFile(files[0], []byte("damaged"), 0o600))
	}
	r.write("a")
	r.sends(always(200), "a")
	r.write("b")
	expire()
	r.sends(always(200), "b")

	r.write("c")
	r.write("d")
	expire()
	r.write("e")
	damageFirst("calls/*.gz")
	r.sends(always(200), "expired damaged e")
	damageFirst("export-*")
	r.sends(always(200), "expired damaged e")
}

func TestMarksFollowTheirRows(t *testing.T) {
	r := newRig(t, sink.Webhook)
	r.written = record.Progress{Born: r.now, Began: r.now, Written: r.now.Add(time.Hour)}
	r.write("a")
	r.sends(always(200), "a")

	r.env.Config.History.Store = "http://192.0.2.1"
	r.write("b", "c")
	r.sends(func(rows int) int { return map[bool]int{true: 503, false: 200}[rows == 2] }, "")
	r.sends(always(200), "b c exported exported")
	r.sends(always(200), "")
	r.written.Written = r.now
	r.sends(always(200), "exported")
	r.written.Stopped = true
	r.sends(always(200), "stopped stopped")

	previous := r.written.Began
	for i, m := range r.marks {
		if m.Previous != previous.UnixMilli() {
			t.Errorf("mark %d follows %v, want %v", i, time.UnixMilli(m.Previous).UTC(), previous)
		}
		previous = m.Time
	}
}
