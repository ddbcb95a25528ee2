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

// slowDaemon never answers, except for the trivial request if it is only busy.
type slowDaemon struct{ busy bool }

func (d slowDaemon) RoundTrip(r *http.Request) (*http.Response, error) {
	if !d.busy || r.URL.Path != api.PathHistory {
		<-r.Context().Done()
	}
	return nil, errors.New("no result")
}

func TestFrozenDaemonIsReported(t *testing.T) {
	for busy, want := range map[bool]int{false: 1, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			env := &Env{Err: &out}
			c := api.NewClientWithTransport("", env.watched(slowDaemon{busy}, "bulkhead"))
			for range 2 {
				ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
				_ = c.FollowFlows(ctx, api.FlowQuery{}, nil)
				cancel()
			}
			if got := strings.Count(out.String(), "bulkhead mode --all learn"); got != want {
				t.Errorf("busy %t: got %q, want %d warnings", busy, &out, want)
			}
		})
	}
}
