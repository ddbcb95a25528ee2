package version

import (
	"runtime/debug"
	"testing"
)

func TestOf(t *testing.T) {
	const commit = "20260102030405-0123456789ab"
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.time", Value: "2026-01-02T03:04:05Z"}}
	for _, tt := range []struct {
		name, next, module string
		settings           []debug.BuildSetting
		want               string
	}{
		{"no tags", "v0.8.0", "v0.0.0-" + commit, checkout, "v0.8.0-0." + commit},
		{"before the tag", "v0.10.0", "v0.9.1-0." + commit, checkout, "v0.10.0-0." + commit},
		{"the tag", "v0.8.0", "v0.8.0", checkout, "v0.8.0"},
		{"after the tag", "v0.8.0", "v0.8.1-0." + commit, checkout, "v0.8.1-0." + commit},
		{"modified", "v0.8.0", "v0.8.1-0." + commit + "+dirty", checkout, "v0.8.1-0." + commit},
		{"the tag of an earlier release", "v0.8.0", "v0.7.0", checkout, "v0.8.0-0." + commit},
		{"before a candidate", "v1.0.0-rc.1", "v0.8.1-0." + commit, checkout, "v1.0.0-0." + commit},
		{"a candidate", "v1.0.0-rc.1", "v1.0.0-rc.1", checkout, "v1.0.0-rc.1"},
		{"after a candidate", "v1.0.0", "v1.0.0-rc.1.0." + commit, checkout, "v1.0.0-rc.1.0." + commit},
		{"go install of a commit", "v0.8.0", "v0.0.0-" + commit, nil, "v0.8.0-0." + commit},
		{"go install of a tag", "v0.8.0", "v0.8.0", nil, "v0.8.0"},
		{"a source archive", "v0.8.0", "(devel)", nil, "v0.8.0"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: tt.module}, Settings: tt.settings}
		if got := Of(tt.next, info); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
