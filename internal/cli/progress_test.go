package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestProgressInLog(t *testing.T) {
	for _, c := range []struct {
		path string
		took time.Duration
		want string
	}{
		{api.PathGenerate, 9 * time.Second, ""},
		{api.PathGenerate, 25 * time.Second, "generating policies (10s)\ngenerating policies (20s)\n"},
		{api.PathStatus, time.Minute, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			done := NewEnv(nil, nil, &log).showProgress("GET", c.path)
			time.Sleep(c.took)
			if done(); log.String() != c.want {
				t.Errorf("%s for %v: %q, want %q", c.path, c.took, log.String(), c.want)
			}
		})
	}
}

func TestProgressOnTerminalIsErased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen strings.Builder
		stop := make(chan struct{})
		time.AfterFunc(1500*time.Millisecond, func() { close(stop) })
		reportProgress(&screen, "working", true, stop)
		if want := "\r\x1b[Kworking (1s)\r\x1b[K"; screen.String() != want {
			t.Errorf("%q, want %q", screen.String(), want)
		}
	})
}
