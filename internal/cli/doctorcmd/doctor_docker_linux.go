package doctorcmd

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/internal/docker"
)

// docker checks that Docker waits for the rules of its containers, and reports whether dockerd is running.
func (d *doctor) docker(ctx context.Context) bool {
	dockerd := docker.Find()
	if dockerd == nil {
		return false
	}
	for _, f := range dockerd.Check(ctx) {
		switch f.Level {
		case docker.OK:
			d.report(checkOK, "docker", "", "%s", f.Text)
		case docker.Risk, docker.Warning:
			d.report(checkWarn, "docker", f.Remedy, "%s", f.Text)
		case docker.Failure:
			d.report(checkFail, "docker", f.Remedy, "%s", f.Text)
		}
	}
	return true
}
