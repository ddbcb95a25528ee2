package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// check rejects invalid values.
func (c Config) check(name string) error {
	var errs []error
	reject := func(key, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s: %s", name, key, fmt.Sprintf(format, args...)))
	}
	c.checkPaths(reject)
	// sun_path holds 108 bytes, including the final zero (unix(7)). The server first creates the socket under a name
	// that is 4 bytes longer.
	if len(c.Socket) > 103 {
		reject("socket", "%d bytes long; at most 103", len(c.Socket))
	}
	if c.Node == "" {
		reject("node", "empty; want this node's name")
	}
	if c.Namespace == "" || strings.ContainsAny(c.Namespace, "/ \t\n") {
		reject("namespace", "%q: want a name without slash or space", c.Namespace)
	}
	if c.MaxEntries < 1 {
		reject("maxEntries", "%d: want 1 or more", c.MaxEntries)
	}
	if c.AlertLogSize < 1 {
		reject("alertLogSize", "%d: want 1 or more (MiB)", c.AlertLogSize)
	}
	if c.PromoteAge < 0 {
		reject("promoteAge", "%v: want a duration of 0 or more, such as 1h", c.PromoteAge)
	}
	if _, err := ParseLevel(c.LogLevel); err != nil {
		reject("logLevel", "%s", err)
	}
	c.Alerts.check(reject)
	c.History.check(reject)
	for _, s := range c.Sinks {
		if s.Flows && c.History.Days == 0 {
			reject("history.days", "0 records nothing, but a sink has flows: true; keep at least one day")
		}
	}
	c.Cluster.check(c.Node, reject)
	c.Kubernetes.check(reject)
	c.UI.check(reject)
	return errors.Join(errs...)
}

// checkPaths reports paths that are relative, or empty although they are required.
func (c Config) checkPaths(reject func(key, format string, args ...any)) {
	optional := func(key, path string) {
		if path != "" && !filepath.IsAbs(path) {
			reject(key, "%q: want an absolute path", path)
		}
	}
	required := func(key, path string) {
		if path == "" {
			reject(key, "empty; want a path")
		}
		optional(key, path)
	}
	required("socket", c.Socket)
	required("stateDir", c.StateDir)
	optional("policyDir", c.PolicyDir)
	optional("inventoryDir", c.InventoryDir)
	optional("alertLog", c.AlertLog)
	optional("containerd", c.Containerd)
	optional("podman", c.Podman)
	optional("docker", c.Docker)
	optional("crio", c.CRIO)
	optional("nri", c.NRI)
}
