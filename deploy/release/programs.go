package main

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// programs lists the programs that are released for each Linux architecture.
var programs = []string{"bulkhead", "bulkheadd", "bulkhead-cni", "bulkhead-lab"}

// build builds the programs of one architecture into a folder. They do not depend on the path of the checkout. Go stamps
// the version, commit and time into them.
func build(root, arch, dir string) error {
	return buildFor(root, platform{"linux", arch}, dir, programs...)
}

func buildFor(root string, p platform, dir string, names ...string) error {
	args := []string{"build", "-buildvcs=true", "-ldflags", "-s -w -buildid=", "-o", dir + "/"}
	for _, name := range names {
		args = append(args, "./cmd/"+name)
	}
	return goTool(root, p, args...)
}

// goTool runs the go command for a platform. The zero platform is this machine's.
func goTool(root string, p platform, args ...string) error {
	cmd := exec.Command("go", args...)
	cmd.Dir = root
	// The same settings as in the Makefile.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch,
		"GOFLAGS=-trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s for %s: %w: %s", args[0], p, err, out)
	}
	return nil
}

// versionFile names the next release of a checkout.
const versionFile = "internal/version/VERSION"

func readVersion(root string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, versionFile))
	return strings.TrimSpace(string(text)), err
}

// stamped returns the release of a program that was built from a checkout. Its version is the one that the program reports.
func stamped(root, program string) (release, error) {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return release{}, err
	}
	next, err := readVersion(root)
	if err != nil {
		return release{}, err
	}
	r := release{version: version.Of(next, info)}
	if r.commits, err = countCommits(root); err != nil {
		return release{}, err
	}

	for _, s := range info.Settings {
		if s.Key == "vcs.time" {
			r.date, err = time.Parse(time.RFC3339, s.Value)
		}
	}
	if err == nil && r.date.IsZero() {
		err = fmt.Errorf("%s: Go stamped no commit into the programs; is git installed?", program)
	}
	return r, err
}

// countCommits returns the length of a checkout's history.
func countCommits(root string) (int, error) {
	out, err := exec.Command("git", "-C", root, "rev-list", "--count", "HEAD").Output()
	if err != nil {
		return 0, fmt.Errorf("count the commits of %s: %w", root, err)
	}
	return strconv.Atoi(strings.TrimSpace(string(out)))
}
