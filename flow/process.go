package flow

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/program"
)

// Process describes the process that opened a connection. The container controls these values, so they never affect a
// verdict.
type Process struct {
	Command string `json:"command,omitempty"` // path or name of the program, with the script of an interpreter; empty if the process had exited
	PID     int    `json:"pid,omitempty"`     // process ID in the node's PID namespace
	User    string `json:"user,omitempty"`    // user name from the container's passwd file, or "uid 1000"
	Image   string `json:"image,omitempty"`   // image of the container

	Container string `json:"container,omitempty"` // name of the container or pod, if it is in the node's network
	Sidecar   string `json:"sidecar,omitempty"`   // name of its container, if that shares the network of another

	NotInImage string `json:"notInImage,omitempty"` // why the program is not the image's: written, deleted or memory
}

// String returns a text such as "/usr/bin/psql (pid 4121), user app, image registry.example/shop/web:2.4".
func (p Process) String() string {
	var parts []string
	if p.Command != "" {
		parts = append(parts, fmt.Sprintf("%s (pid %d)", p.Command, p.PID))
	} else {
		parts = append(parts, "unknown, it had ended")
	}
	if p.NotInImage != "" {
		parts = append(parts, "which "+program.Why(p.NotInImage))
	}
	if p.User != "" {
		parts = append(parts, "user "+p.User)
	}
	if p.Container != "" {
		parts = append(parts, "host-network container "+p.Container)
	}
	if p.Sidecar != "" {
		parts = append(parts, "in container "+p.Sidecar)
	}
	if p.Image != "" {
		parts = append(parts, "image "+p.Image)
	}
	return strings.Join(parts, ", ")
}

// replaces reports whether an edge keeps p instead of its known process.
func (p Process) replaces(known Process) bool {
	if known.NotInImage != "" {
		return false
	}
	return known.Command == "" || p.NotInImage != ""
}

// OpenedBy records the process that opened an edge, unless one is already known. The first program that was not in the
// image replaces any other.
func (g *Graph) OpenedBy(k Key, p Process) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := g.findLocked(k); n != nil && p.replaces(n.Process) && n.Process != p {
		n.Process = p
		if p.NotInImage != "" {
			g.news++
		}
		g.markDirtyLocked(n)
	}
}
