package api

import (
	"os"
	"path/filepath"
	"strings"
)

// UnsupportedFile returns the file in which a daemon that would listen on the socket records why it cannot run on
// this kernel. The daemon removes the file when the kernel passes its probes.
func UnsupportedFile(socket string) string { return socket + ".unsupported" }

// Unsupported returns the reason why the daemon cannot run on this kernel, or "" if it is down for another reason.
func (e *DialError) Unsupported() string {
	socket := e.Socket
	if target, err := os.Readlink(socket); err == nil { // filepath.EvalSymlinks needs the socket to exist
		socket = target
		if !filepath.IsAbs(target) {
			socket = filepath.Join(filepath.Dir(e.Socket), target)
		}
	}
	reason, _ := os.ReadFile(UnsupportedFile(socket))
	return strings.TrimSpace(string(reason))
}
