package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// wrapperFile is in the first directory of systemd's PATH, which no package owns. Tests change it.
var wrapperFile = "/usr/local/sbin/runc"

// wrapperMark begins the wrapper, and distinguishes it from a real runc.
const wrapperMark = "#!/bin/sh\n# Bulkhead's runc wrapper."

// wrapperHead finds the real runc at each call, because an upgrade may move it.
const wrapperHead = wrapperMark + ` Docker's containers wait here for their rules; all other calls pass through.
# Deleting this file stops no container, but their first packets are then not filtered.
dirs=$PATH:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:
while runc=${dirs%%:*}/runc; dirs=${dirs#*:}; [ "${runc#/}" = "$runc" ] || [ ! -f "$runc" ] || [ ! -x "$runc" ] ||
  [ "$runc" -ef "$0" ] || [ "$runc" -ef {self} ]; do
  [ -n "$dirs" ] || { echo "$0: found no other runc in PATH" >&2; exit 127; }
done
`

// wrapperText returns the wrapper. It recognizes Docker by the state directory that dockerd passes to runc, which also
// excludes rootless and nested daemons.
func wrapperText(c invocation, execRoot string) []byte {
	head := bytes.Replace([]byte(wrapperHead), []byte("{self}"), []byte(shellWords(wrapperFile)), 1)
	return append(head, c.text(`"$runc"`, " --root "+runcRoot(execRoot)+"/")...)
}

// runcRoot is the parent of the state directories of all runtimes that dockerd runs through containerd's runc shim.
func runcRoot(execRoot string) string { return filepath.Join(execRoot, "runtime-runc") }

// hasWrapper reports whether the file at the wrapper's path is Bulkhead's.
func hasWrapper() bool {
	text, _ := readFile(wrapperFile, int64(len(wrapperMark))) // a missing file has no mark
	return string(text) == wrapperMark
}

// obstacle returns why Docker's runtime runc cannot use the wrapper, or "".
func (h *host) obstacle() string {
	dir := filepath.Dir(wrapperFile)
	if _, err := os.Lstat(wrapperFile); err == nil && !hasWrapper() {
		return wrapperFile + " is another program"
	}
	if errors.Is(unix.Access(dir, unix.W_OK), unix.EROFS) && !hasWrapper() {
		return dir + " is read-only"
	}
	for _, other := range filepath.SplitList(h.searchPath) {
		if other == dir || sameFile(other, dir) {
			return ""
		}
		if runc := filepath.Join(other, "runc"); filepath.IsAbs(runc) && unix.Access(runc, unix.X_OK) == nil {
			return fmt.Sprintf("the PATH of containerd leads to %s before %s", runc, dir)
		}
	}
	return "the PATH of containerd lacks " + dir
}

func sameFile(a, b string) bool {
	first, err := os.Stat(a)
	second, otherErr := os.Stat(b)
	return err == nil && otherErr == nil && os.SameFile(first, second)
}

// reachesWrapper reports whether a runtime calls bulkhead-cni through the wrapper. It runs the runtime, because some,
// such as NVIDIA's, call runc themselves.
func (h *host) reachesWrapper(ctx context.Context, command []string) bool {
	const answer = "reached Bulkhead's wrapper"
	if command == nil {
		return false
	}
	command = slices.Concat(command, []string{"--root", filepath.Join(runcRoot(h.execRoot), "moby")})
	out, _ := runVersion(ctx, command, "PATH="+h.searchPath, probeEnv+"="+answer) // only the answer matters
	return bytes.Contains(out, []byte(answer))
}

// removeWrapper deletes the wrapper, unless CRI-O may have stored its path: CRI-O searches the PATH only when it starts.
func (in Installer) removeWrapper() error {
	if !hasWrapper() {
		return nil
	}
	if in.DryRun {
		fmt.Fprintf(in.Out, "would remove %s\n", wrapperFile)
		return nil
	}
	if _, err := os.Stat(crioSocket); !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintf(in.Out, "%s stays, and only calls the real runc: CRI-O may use it; delete it while CRI-O is stopped\n", wrapperFile)
		return disarm(wrapperFile)
	}
	if err := remove(wrapperFile); err != nil {
		return err
	}
	fmt.Fprintf(in.Out, "%s: removed\n", wrapperFile)
	return nil
}

const crioSocket = "/run/crio/crio.sock"
