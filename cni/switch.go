package cni

import (
	"cmp"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// switchTimeout limits a call to a daemon that did not answer the emergency switch either.
const switchTimeout = time.Second

// exemption is why a container may start without the daemon, whatever [Config.Open] says.
type exemption int

const (
	notExempt exemption = iota
	bySwitch
	byGrace
)

// effective returns the configuration that applies now. The failure policy is open while the emergency switch is on, and
// auto is open during a grace period.
func (c *Config) effective() (*Config, exemption) {
	files := downtime.Files(c.Socket)
	open := *c
	open.Open = true
	switch {
	case files.SwitchIsOn():
		if _, daemonIsDown := files.Request(); daemonIsDown {
			open.Timeout = min(c.Timeout, switchTimeout)
		}
		return &open, bySwitch
	case c.GraceDir != "" && files.InGrace(c.GraceDir):
		return &open, byGrace
	}
	return c, notExempt
}

// IsOpen reports whether a container may now start without the daemon.
func (c *Config) IsOpen() bool {
	effective, _ := c.effective()
	return effective.Open
}

// quarantineError returns an error if a container must wait for the daemon because it is in quarantine. cause is why the
// daemon is unavailable.
func quarantineError(c *Config, req api.CNIRequest, cause error) error {
	name := containerName(req)
	if !downtime.Files(c.Socket).Quarantines().Cover(req) {
		return nil
	}
	return fail(types.ErrTryAgainLater, nil, "%s: %v", unavailableSentence(cause, c.Timeout), downtime.QuarantineRefusal(name))
}

// containerName returns a name that the attempts to start one container share, although a pod gets a new ID for each.
func containerName(req api.CNIRequest) string {
	docker, _ := naming.DockerContainer(req.RuntimeConfig) // other runtimes send none
	shortID := req.ContainerID[:min(len(req.ContainerID), 12)]
	name := cmp.Or(req.Args["K8S_POD_NAME"], docker.Name, shortID)
	if namespace := req.Args["K8S_POD_NAMESPACE"]; namespace != "" {
		return namespace + "/" + name
	}
	return name
}
