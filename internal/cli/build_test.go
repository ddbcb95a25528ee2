package cli

import (
	"runtime/debug"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

func TestVersion(t *testing.T) {
	for _, row := range []struct {
		stamps []debug.BuildSetting
		want   string
	}{
		{nil, " (go1.26.8)"},
		{[]debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.time", Value: "2026-01-02T03:04:05Z"}, {Key: "vcs.modified", Value: "false"}},
			" (commit 0123456789ab, 2026-01-02, go1.26.8)"},
		{[]debug.BuildSetting{{Key: "vcs.revision", Value: "0123"}, {Key: "vcs.modified", Value: "true"}}, " (commit 0123, modified, go1.26.8)"},
	} {
		info := &debug.BuildInfo{GoVersion: "go1.26.8", Settings: row.stamps}
		if got := buildOf(info).String(); got != version.Release()+row.want {
			t.Errorf("got %q, want the release and %q", got, row.want)
		}
	}
}
