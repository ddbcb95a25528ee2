package delivery

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

var alertIDs = regexp.MustCompile(`id-[a-z]+-`)

// sendingTo starts a sender of a kind, and a receiver that calls respond with the alert IDs of each request.
func sendingTo(t *testing.T, kind string, respond func(w http.ResponseWriter, ids string)) *Sinks {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		respond(w, strings.Join(alertIDs.FindAllString(string(body), -1), " "))
	}))
	t.Cleanup(s.Close)
	d, _ := sendingAs(t, kind, t.TempDir(), s.URL)
	return d
}

// awaitCounts waits for the numbers of delivered, queued and lost alerts, and shortens pauses between retries.
func (d *Sinks) awaitCounts(t *testing.T, want [3]uint64, also func() bool) {
	t.Helper()
	x := d.all[0]
	wait.For(t, "counts", func() error {
		routine.Wake(x.pending)
		queued, _ := x.backlog()
		if got := [3]uint64{x.delivered.Load(), queued, x.rejected.Load()}; got != want || also != nil && !also() {
			return fmt.Errorf("delivered, queued, lost: %v, want %v", got, want)
		}
		return nil
	})
}

// No alert is lost while a receiver fails on all of them. One that it never accepts does not block the others.
func TestServerErrors(t *testing.T) {
	for _, kind := range []string{sink.Webhook, sink.Alertmanager, sink.OTLP} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var healthy, restarted atomic.Bool
			var requests, accepted atomic.Int32
			d := sendingTo(t, kind, func(w http.ResponseWriter, ids string) {
				switch requests.Add(1); {
				case !restarted.Swap(true):
					panic(http.ErrAbortHandler)
				case !healthy.Load() || ids == "id-poison-":
					w.WriteHeader(http.StatusInternalServerError)
				default:
					accepted.Add(1)
				}
			})
			d.sendAlerts(t, "id-poison-", "id-a-", "id-b-")
			d.awaitCounts(t, [3]uint64{0, 3, 0}, func() bool { return requests.Load() > 6*maxAttempts })
			healthy.Store(true)
			d.awaitCounts(t, [3]uint64{2, 0, 1}, nil)
			d.sendAlerts(t, "id-c-")
			d.awaitCounts(t, [3]uint64{3, 0, 1}, func() bool { return accepted.Load() == 3 })
		})
	}
}

func TestRetryAfterIsHonored(t *testing.T) {
	t.Parallel()
	times := make(chan time.Time, 8)
	d := sendingTo(t, sink.Webhook, func(w http.ResponseWriter, _ string) {
		if times <- time.Now(); len(times) == 1 {
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	d.sendAlerts(t, "id-a-")
	d.Refresh()
	d.awaitCounts(t, [3]uint64{1, 0, 0}, nil)
	if first, second := <-times, <-times; second.Sub(first) < 2*time.Second {
		t.Errorf("retried after %v", second.Sub(first))
	}
}

func TestRefreshOnlyOwnAlerts(t *testing.T) {
	got := make(chan string, 8)
	d := sendingTo(t, sink.Alertmanager, func(w http.ResponseWriter, ids string) {
		got <- ids
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	own := alert.Alert{ID: "id-own-", Kind: alert.DeniedBy, Severity: alert.High, Last: time.Now(), Node: d.cfg.Node}
	other := own
	other.ID, other.Node = "id-other-", "another-node"
	var checked atomic.Int64
	d.Connect(Hooks{
		Alerts:       func() []alert.Alert { return []alert.Alert{own, other} },
		CheckDenials: func(list []alert.Alert) []alert.Alert { checked.Store(int64(len(list))); return list },
	})
	if d.Refresh(); <-got != own.ID {
		t.Error("refreshed the alert of another node")
	}
	if got := checked.Load(); got != 1 {
		t.Errorf("tried the denials of %d alerts, want 1", got)
	}
	d.awaitCounts(t, [3]uint64{}, func() bool { return strings.Contains(fmt.Sprint(d.Warnings()), "cannot be refreshed") })
}

func TestProbe(t *testing.T) {
	down, up, cfg := newHook(t), newHook(t), config.Default()
	down.setDown(true)
	for _, h := range []*hook{down, up} {
		cfg.Sinks = append(cfg.Sinks, sink.Config{Kind: sink.Webhook, URL: h.URL + "/secret", Severity: alert.High})
	}
	var out strings.Builder
	err := Probe(t.Context(), &cfg, &out)
	const omitted = "  with severity: high, it leaves out low and medium alerts, which include most blocked calls and lookups\n"
	want := fmt.Sprintf("webhook %s: failed: the receiver returned 503 Service Unavailable: \n"+omitted+"webhook %s: delivered\n"+omitted, down.Listener.Addr(), up.Listener.Addr())
	if fmt.Sprint(err) != "1 of 2 sinks failed" || out.String() != want {
		t.Errorf("%v:\n%s", err, &out)
	}
	up.has(t, "test")
}
