package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/api"
)

// hook is a webhook's server that can be away.
type hook struct {
	*httptest.Server
	mu   sync.Mutex
	away bool
	got  []string // alerts' IDs
}

func newHook(t *testing.T) *hook {
	h := &hook{}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.away {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var a alert.Alert
		body, _ := io.ReadAll(r.Body)
		if err := json.Unmarshal(body, &a); err != nil {
			t.Error(err)
		}
		if a.ID == "bad" {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		h.got = append(h.got, a.ID)
	}))
	t.Cleanup(h.Close)
	return h
}

func (h *hook) isAway(away bool) { h.mu.Lock(); h.away = away; h.mu.Unlock() }

func (h *hook) has(t *testing.T, want ...string) {
	t.Helper()
	eventually(t, "alerts", func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !slices.Equal(h.got, want) {
			return fmt.Errorf("%q, want %q", h.got, want)
		}
		return nil
	})
}

// sending is a daemon that only delivers alerts, from a store in dir. stop ends it as a restart would.
func sending(t *testing.T, dir string, urls ...string) (d *Daemon, stop func()) {
	t.Helper()
	cfg := DefaultConfig()
	for _, u := range urls {
		cfg.Sinks = append(cfg.Sinks, sink.Config{Kind: sink.Webhook, URL: u, Format: sink.FormatAlert, Severity: alert.Medium})
	}
	d = New(cfg, slog.New(slog.DiscardHandler))
	var err error
	if d.store, err = OpenStore(dir); err != nil {
		t.Fatal(err)
	}
	end, err := d.startSinks()
	if err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { end(); d.store.Close() })
	t.Cleanup(stop)
	return d, stop
}

func (d *Daemon) tell(t *testing.T, ids ...string) {
	t.Helper()
	for _, id := range ids {
		a := alert.Alert{ID: id, Severity: alert.High}
		if id == "low" {
			a.Severity = alert.Low
		}
		if err := d.sinks.Send(a); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSinkAway: what a receiver misses waits on disk, also through a restart, and comes in order; the others
// do not wait for it.
func TestSinkAway(t *testing.T) {
	dir, here, away := t.TempDir(), newHook(t), newHook(t)
	away.isAway(true)
	d, stop := sending(t, dir, here.URL, away.URL)
	d.tell(t, "a", "b", "low", "c")
	here.has(t, "a", "b", "c")
	eventually(t, "warning", func() error {
		if w := d.sinks.warnings(); len(w) != 1 || !strings.HasPrefix(w[0], "4 alerts cannot be delivered to webhook 127.0.0.1:") ||
			!strings.HasSuffix(w[0], "the receiver returned 503 Service Unavailable: ; they wait on disk") {
			return fmt.Errorf("%q", w)
		}
		return nil
	})
	stop()
	away.isAway(false)
	d, stop = sending(t, dir, here.URL, away.URL)
	away.has(t, "a", "b", "c")
	d.tell(t, "d", "bad", "e")
	away.has(t, "a", "b", "c", "d", "e")
	here.has(t, "a", "b", "c", "d", "e")
	stop()
	if w := d.sinks.warnings(); len(w) != 2 || !strings.HasPrefix(w[0], "1 alert was not taken by webhook") {
		t.Errorf("%q", w)
	}
	if q := d.sinks.queue; q.first != q.last+1 || q.bytes != 0 {
		t.Errorf("%d to %d, %d bytes are kept, and all were delivered", q.first, q.last, q.bytes)
	}
	fresh := newHook(t)
	d, _ = sending(t, dir, fresh.URL)
	d.tell(t, "f")
	fresh.has(t, "f") // a new sink hears what is new
}

// TestSinkOnFullDisk: an alert that cannot be stored is sent all the same, and waits in memory for who is away.
func TestSinkOnFullDisk(t *testing.T) {
	dir, here, away := t.TempDir(), newHook(t), newHook(t)
	away.isAway(true)
	if err := unix.Mount("none", dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	d, _ := sending(t, dir, here.URL, away.URL)
	filler, err := os.Create(filepath.Join(dir, "filler"))
	for err == nil {
		_, err = filler.Write(make([]byte, 4096))
	}
	filler.Close()
	long := strings.Repeat("x", 20<<10) // more than what bbolt has freed and uses again
	ids := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	for _, id := range ids {
		if err := d.sinks.Send(alert.Alert{ID: id, Severity: alert.High, Reason: long}); err != nil {
			t.Fatal(err)
		}
	}
	here.has(t, ids...)
	q := d.sinks.queue
	q.mu.Lock()
	if len(q.unstored) == 0 {
		t.Error("the disk is not full")
	}
	q.mu.Unlock()
	if err := os.Remove(filler.Name()); err != nil {
		t.Fatal(err)
	}
	d.tell(t, "i")
	away.isAway(false)
	away.has(t, append(ids, "i")...)
	here.has(t, append(ids, "i")...)
}

// TestSinkOverflow: beyond the bound the oldest goes, and is counted.
func TestSinkOverflow(t *testing.T) {
	defer func(n int) { maxUnsent = n }(maxUnsent)
	maxUnsent = 3
	away := newHook(t)
	away.isAway(true)
	d, stop := sending(t, t.TempDir(), away.URL)
	d.tell(t, "a")
	eventually(t, "the first one refused", func() error {
		if d.sinks.all[0].failure.Load() == nil {
			return errors.New("no delivery has failed")
		}
		return nil
	})
	d.tell(t, "b", "c", "d", "e")
	if waits, lost := d.sinks.queue.waits(d.sinks.all[0].key); waits != 3 || lost != 2 {
		t.Errorf("%d wait, %d lost; want 3 and 2", waits, lost)
	}
	away.isAway(false)
	wake(d.sinks.all[0].again) // do not wait for the next try
	away.has(t, "c", "d", "e")
	stop()
	if w := d.sinks.warnings(); len(w) != 1 || !strings.HasPrefix(w[0], "2 alerts were lost for webhook") {
		t.Errorf("%q", w)
	}
}

// TestSinkConfig compares whole sentences.
func TestSinkConfig(t *testing.T) {
	for text, want := range map[string]string{
		"sinks:\n- syslog: tcp://logs:601\n  severity: high\n- {webhook: 'https://x/y', format: ocsf, secretFile: /s}\n": "",
		"sinks: {syslog: x}\n":                                  "f:1:8: sinks: want a list",
		"sinks: [syslog]\n":                                     "f:1:9: sinks: want a mapping such as {syslog: unix:///dev/log}",
		"sinks:\n- severity: high\n":                            "f:2:3: sinks: want one of syslog, webhook, alertmanager, otlp",
		"sinks:\n- syslog: unix:///dev/log\n  otlp: http://x\n": "f:3:3: sinks: syslog and otlp in one; each is an item of its own",
		"sinks:\n- syslog: unix:///dev/log\n  severity: bad\n":  `f:3:13: sinks.severity: "bad": want low, medium, high or critical`,
		"sinks:\n- slack: x\n":                                  "f:2:3: sinks.slack: unknown key; known are alertmanager, caFile, certFile, format, keyFile, otlp, secretFile, severity, syslog, tokenFile, webhook",
		"sinks:\n- syslog: logs:514\n":                          "f:2:11: sinks.syslog: want a URL that begins with unix://, udp://, tcp://, tls://",
		"sinks:\n- alertmanager: http://127.0.0.1:9093\n- alertmanager: http://127.0.0.1:9093\n": "f:3:3: sinks: this alertmanager is given twice",
	} {
		c, err := ParseConfig("f", []byte(text))
		if got := strings.TrimPrefix(fmt.Sprint(err), "<nil>"); got != want || want == "" && len(c.Sinks) != 2 {
			t.Errorf("%s: %s\nwant %s", text, got, want)
		}
	}
}

// TestAlertmanager: a denial is an alert in a real Alertmanager, until somebody acknowledges it.
func TestAlertmanager(t *testing.T) {
	t.Parallel()
	program := receiver(t, "prometheus-alertmanager")
	n := newNode(t)
	config, out := filepath.Join(n.dir, "alertmanager.yml"), &output{}
	n.must(os.WriteFile(config, []byte("route: {receiver: none}\nreceivers: [{name: none}]\n"), 0o600))
	// Debian's program wants its templates where the package would have put them.
	cmd := exec.Command("nsenter", "--net=/run/netns/"+n.name, "unshare", "--mount", "sh", "-ec",
		`mount -t tmpfs none /usr/share; ln -s "$0" /usr/share/prometheus; exec "$@"`, filepath.Join(filepath.Dir(program), "../share/prometheus"), program, "--storage.path="+filepath.Join(n.dir, "alertmanager"),
		"--config.file="+config,
		"--web.listen-address=127.0.0.1:9093", "--cluster.listen-address=")
	cmd.Stdout, cmd.Stderr = out, out
	n.must(cmd.Start())
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("Alertmanager said:\n%s", out)
		}
	}()
	d, cart, bad := n.victim("sinks: [{alertmanager: 'http://127.0.0.1:9093'}]")
	n.must(os.WriteFile(filepath.Join(n.dir, "policies", "nobody.yaml"), []byte(webDenied), 0o600))
	d.mode("shop/cart", "enforce")
	eventually(t, "denial", func() error {
		if bad.reaches(cart.v4, 8080) == nil {
			return fmt.Errorf("bad still reaches cart")
		}
		return nil
	})
	browser := n.browser()
	firing := func() (list []struct{ Labels, Annotations map[string]string }) {
		_, body, err := get(browser, "http://127.0.0.1:9093/api/v2/alerts")
		if err == nil {
			err = json.Unmarshal([]byte(body), &list)
		}
		if err != nil {
			return nil
		}
		return list
	}
	var id string
	eventually(t, "alert", func() error {
		for _, a := range firing() {
			if strings.HasPrefix(a.Labels["alertname"], "Bulkhead") && a.Labels["service"] == "shop/bad" && strings.Contains(a.Annotations["summary"], "shop/cart") {
				id = a.Labels["id"]
				return nil
			}
		}
		return fmt.Errorf("none")
	})
	if _, err := d.client.MarkAlert(ctx, api.AlertMark{ID: id, Ack: true}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "resolved", func() error {
		if list := firing(); len(list) > 0 {
			return fmt.Errorf("%v", list)
		}
		return nil
	})
}
