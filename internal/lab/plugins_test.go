package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFindPlugins: a distribution's plugins will do, in a chain of the version that they know.
func TestFindPlugins(t *testing.T) {
	was := pluginFolders
	defer func() { pluginFolders = was }()
	folder := func(versions string, names ...string) string {
		dir := t.TempDir()
		for _, name := range names {
			answer := fmt.Sprintf("#!/bin/sh\necho '{\"cniVersion\": \"1.0.0\", \"supportedVersions\": [%s]}'\n", versions)
			if err := os.WriteFile(filepath.Join(dir, name), []byte(answer), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		return dir
	}
	ours := folder(`"1.0.0", "1.1.0"`, "bridge", "host-local")
	half := folder(`"1.1.0"`, "bridge")
	debian := folder(`"0.4.0", "1.0.0"`, "bridge", "host-local", "ptp")
	for _, row := range []struct {
		folders             []string
		want, speaks, wrong string
	}{
		{folders: []string{half, debian}, want: debian, speaks: "1.0.0"},
		{folders: []string{ours, debian}, want: ours, speaks: "1.1.0"},
		{folders: []string{half}, wrong: "apt-get install containernetworking-plugins"},
		{folders: []string{folder(`"0.2.0"`, "bridge", "host-local")}, wrong: "knows CNI 0.2.0; want 1.1.0 or 1.0.0"},
	} {
		pluginFolders = row.folders
		s := &State{Bin: t.TempDir()}
		err := s.findPlugins()
		if row.wrong != "" {
			if err == nil || !strings.Contains(err.Error(), row.wrong) {
				t.Errorf("got %v, want %s", err, row.wrong)
			}
			continue
		}
		if err != nil || s.Plugins != row.want || s.Speaks != row.speaks {
			t.Errorf("%s speaking %s, %v; want %s speaking %s", s.Plugins, s.Speaks, err, row.want, row.speaks)
		}
	}
}
