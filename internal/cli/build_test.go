package cli

import (
	"runtime/debug"
	"testing"
)

func TestVersion(t *testing.T) {
	for _, row := range []struct {
		version string
		stamps  []debug.BuildSetting
		want    string
	}{
		{"", nil, "(devel) (go1.26.8)"},
		{"v1.2.0", []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.time", Value: "2026-01-02T03:04:05Z"}, {Key: "vcs.modified", Value: "false"}},
			"v1.2.0 (commit 0123456789ab, 2026-01-02, go1.26.8)"},
		{"v1.2.0", []debug.BuildSetting{{Key: "vcs.revision", Value: "0123"}, {Key: "vcs.modified", Value: "true"}}, "v1.2.0 (commit 0123, modified, go1.26.8)"},
	} {
		info := &debug.BuildInfo{GoVersion: "go1.26.8", Main: debug.Module{Version: row.version}, Settings: row.stamps}
		if got := buildOf(info).String(); got != row.want {
			t.Errorf("%s: %q, want %q", row.version, got, row.want)
		}
	}
}
