package procinfo

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const (
	maxMonitorArgs  = 4096 // the bytes of conmon's command line that are read; the name is among the first arguments
	maxRootlessName = 128
)

// RootlessContainers lists the running containers of rootless Podman as "NAME (user ID)", sorted. proc is the mount point
// of procfs. Each user's Podman has its own state, so they are found by their monitor process, conmon. Any user can
// imitate that, so the result is only for display.
func RootlessContainers(proc string) (out []string) {
	entries, _ := os.ReadDir(proc) // errors here and below mean that a process is hidden or has ended
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			continue
		}
		user := info.Sys().(*syscall.Stat_t).Uid
		if user == 0 {
			continue
		}
		if name := monitoredContainer(filepath.Join(proc, entry.Name())); name != "" {
			out = append(out, fmt.Sprintf("%.*q (user %d)", maxRootlessName, name, user))
		}
	}

	slices.Sort(out)
	return slices.Compact(out) // "podman exec" starts another monitor
}

// monitoredContainer returns the name of the container that a process monitors, or "" if it is not conmon.
func monitoredContainer(dir string) string {
	if comm, _ := os.ReadFile(filepath.Join(dir, "comm")); string(comm) != "conmon\n" {
		return ""
	}
	file, err := os.Open(filepath.Join(dir, "cmdline"))
	if err != nil {
		return ""
	}
	defer file.Close()

	args, _ := io.ReadAll(io.LimitReader(file, maxMonitorArgs))
	_, rest, _ := strings.Cut(string(args), "\x00-n\x00")
	name, _, _ := strings.Cut(rest, "\x00")
	return name
}
