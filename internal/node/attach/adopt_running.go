package attach

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/node/hostnet"
	"github.com/bulkhead-firewall/bulkhead/internal/node/procinfo"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// adoptRunning applies rules to a running container, as an ADD would, and returns when they are active. Its open TCP
// connections are learned as if they had just started. If Source is empty, the runtimes are queried for labels.
// It returns BadRequest if the container cannot have rules.
func (h *Handler) adoptRunning(ctx context.Context, c runtimes.Container) error {
	return h.adoptAll(ctx, []runtimes.Container{c}, true)[0]
}

// adoptAll adopts several containers. Connections are learned after all of them are known, because a connection to a
// container that is adopted later would look like one to an external address.
func (h *Handler) adoptAll(ctx context.Context, list []runtimes.Container, justStarted bool) []error {
	errs, open := make([]error, len(list)), make([][]procinfo.OpenConnection, len(list))
	for i, c := range list {
		open[i], errs[i] = h.putRules(ctx, c, justStarted)
	}
	for i, c := range list {
		if errs[i] == nil {
			h.learnOpen(c.ID, open[i])
		}
	}
	return errs
}

// putRules attaches a container and returns the connections that it had before.
func (h *Handler) putRules(ctx context.Context, c runtimes.Container, justStarted bool) ([]procinfo.OpenConnection, error) {
	if c.HostNetwork {
		return nil, apirow.Errorf(api.BadRequest, "container %s: %w", c.ID, hostnet.ErrHostNamespace)
	}
	known := h.dataplane.Lookup(c.ID)
	if known != nil && known.Record().NetNS == c.NetNS && known.Active().Valid {
		return nil, nil
	}
	ifcs, err := hostnet.EngineInterfaces(c.NetNS, c.Addrs)
	if err == nil && len(ifcs) == 0 {
		err = hostnet.ErrNotHere
	}
	if err != nil {
		return nil, apirow.Errorf(api.BadRequest, "container %s: %w", c.ID, err)
	}
	a := attachment{CNIRequest: api.CNIRequest{Command: "ADD", ContainerID: c.ID, NetNS: c.NetNS, Interfaces: ifcs, Resolvers: c.Resolvers}, found: c.Found, justStarted: justStarted}
	open, err := procinfo.OpenConnections(c.NetNS)
	if err != nil {
		h.log.Warn("open connections not learned", "workload", c.ID, "err", err)
	}
	return open, h.attach(ctx, a)
}
