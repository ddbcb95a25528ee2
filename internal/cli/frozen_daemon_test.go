package cli

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	_ "github.com/bulkhead-firewall/bulkhead/internal/testkit/bubbles"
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
