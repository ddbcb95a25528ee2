package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// slowDaemon answers only the trivial request, and that after a delay.
type slowDaemon struct{ delay time.Duration }

func (d slowDaemon) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == api.PathHistory {
		Sleep(r.Context(), d.delay)
	} else {
		<-r.Context().Done()
	}
	return nil, errors.New("no result")
}

func TestOnlyAFrozenDaemonGetsARemedy(t *testing.T) {
	for name, c := range map[string]struct {
		delay              time.Duration
		warnings, remedies int
	}{
		"busy with the request": {0, 0, 0},
		"slow":                  {10 * time.Second, 1, 0},
		"frozen":                {time.Hour, 2, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			env := &Env{Err: &out}
			client := api.NewClientWithTransport("", env.watched(slowDaemon{c.delay}, "bulkhead"))
			for range 2 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				_ = client.FollowFlows(ctx, api.FlowQuery{}, nil)
				cancel()
			}

			got := out.String()
			_, afterRepair, _ := strings.Cut(got, "systemctl restart bulkheadd")
			switches := strings.Count(got, "mode --all learn")
			if strings.Count(got, "warning: ") != c.warnings || switches != c.remedies || strings.Count(afterRepair, "mode --all learn") != switches {
				t.Errorf("%s: got %q, want %d warnings, %d of them with a repair before the switch", name, got, c.warnings, c.remedies)
			}
		})
	}
}

// stalledBody is the response of a daemon that freezes after the headers.
type stalledBody struct{ ctx context.Context }

func (b stalledBody) Read([]byte) (int, error) {
	<-b.ctx.Done()
	return 0, b.ctx.Err()
}

type stallingDaemon struct{}

func (stallingDaemon) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(stalledBody{r.Context()})}, nil
}

func TestRequestsHaveADeadline(t *testing.T) {
	const frozen = suspectAfter + slowAfter + frozenAfter
	for name, c := range map[string]struct {
		daemon        http.RoundTripper
		first, second time.Duration
	}{
		"frozen":                {slowDaemon{time.Hour}, frozen, stillFrozenAfter},
		"frozen in a response":  {stallingDaemon{}, frozen, stillFrozenAfter},
		"slow":                  {slowDaemon{10 * time.Second}, maxRead, maxRead},
		"stuck in this request": {slowDaemon{0}, maxRead, maxRead},
	} {
		synctest.Test(t, func(t *testing.T) {
			env := &Env{Err: io.Discard}
			client := api.NewClientWithTransport("", env.watched(c.daemon, "bulkhead"))
			for _, want := range []time.Duration{c.first, c.second} {
				began := time.Now()
				_, err := client.Status(t.Context())
				if !api.HasCode(err, api.NotReady) || !strings.Contains(err.Error(), "systemctl restart bulkheadd") || time.Since(began) != want {
					t.Errorf("%s: got %v after %v, want a remedy after %v", name, err, time.Since(began), want)
				}
			}
		})
	}
}

func TestUnansweredChangeMayTakeEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := &Env{Err: io.Discard}
		client := api.NewClientWithTransport("", env.watched(slowDaemon{time.Hour}, "bulkhead"))
		if _, err := client.Apply(t.Context(), api.ApplyRequest{}); err == nil || !strings.Contains(err.Error(), "may still take effect") {
			t.Errorf("got %v", err)
		}
	})
}

func TestLastingCommandsWaitForAFrozenDaemon(t *testing.T) {
	for name, env := range map[string]*Env{
		"--watch":         {Err: io.Discard, Watch: true},
		"--follow and ui": {Err: io.Discard, untilStopped: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			_, err := api.NewClientWithTransport("", env.watched(slowDaemon{2 * time.Hour}, "bulkhead")).Status(ctx)
			if ctx.Err() == nil {
				t.Errorf("%s gave up: %v", name, err)
			}
		})
	}
}
