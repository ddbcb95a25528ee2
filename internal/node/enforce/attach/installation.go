package attach

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach/chain"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// newChainMonitor returns a monitor that keeps the node unready while the runtime does not call the plugin.
func (h *Handler) newChainMonitor() *chain.Monitor {
	m := &chain.Monitor{
		Node: chain.Node{StateDir: h.cfg.StateDir, Loaded: h.runtimes.LoadedCNI},
		Changed: func(problem string) {
			h.health.Warn("chain", problem)
			h.health.Block("chain", problem)
			routine.Wake(h.rescan)
		},
		Persists: func(problem string) { h.hooks.Unchained(problem) },
	}
	if h.cfg.Kubernetes != nil {
		m.ConfDir = h.cfg.Kubernetes.CNIConfDir
		m.BinDir = h.cfg.Kubernetes.CNIBinDir
	}
	h.health.Block("chain", m.Problem())
	return m
}

// Chain returns the directory in which the plugin must be chained, if one is configured, and why it is not chained.
func (h *Handler) Chain() (confDir, problem string) { return h.chain.ConfDir, h.chain.Problem() }

// PluginDirs returns the directories in which the runtime looks for plugins, if it reports them.
func (h *Handler) PluginDirs(ctx context.Context) chain.PluginDirs { return h.chain.PluginDirs(ctx) }

// installedAt returns when Bulkhead was installed in the cluster or on this node, whichever is earlier. It is zero if
// neither is known.
func (h *Handler) installedAt(ctx context.Context) time.Time {
	cluster := h.hooks.InstalledAt(ctx)
	node := install.ReadRecord(h.cfg.StateDir).Since
	switch {
	case cluster.IsZero():
		return node
	case node.IsZero() || !node.Before(cluster):
		return cluster
	}
	return node
}
