package attach

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach/chain"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// newChainMonitor returns a monitor that keeps the node unready while new pods start without rules.
func (h *Handler) newChainMonitor() *chain.Monitor {
	m := &chain.Monitor{
		Node: chain.Node{StateDir: h.cfg.StateDir, Loaded: h.runtimes.LoadedCNI, NRI: h.nri.connected},
		Changed: func(problem string) {
			h.health.Warn("chain", problem)
			h.health.Block("chain", problem)
			routine.Wake(h.rescan)
		},
		Persists: func(problem string) { h.hooks.Unchained(problem) },
		Wake:     make(chan struct{}, 1),
	}
	if h.cfg.Kubernetes != nil {
		m.ConfDir = h.cfg.Kubernetes.CNIConfDir
		m.BinDir = h.cfg.Kubernetes.CNIBinDir
	}
	h.health.Block("chain", m.Problem())
	return m
}

// Chain returns the directory in which the plugin must be chained, if one is configured, and how new pods get rules.
func (h *Handler) Chain() (confDir string, s chain.State) { return h.chain.ConfDir, h.chain.State() }

// HasNRI reports whether the daemon is registered with the runtime's NRI.
func (h *Handler) HasNRI() bool { return h.nri.connected() }

// PluginDirs returns the directories in which the runtime looks for plugins, if it reports them.
func (h *Handler) PluginDirs(ctx context.Context) chain.PluginDirs { return h.chain.PluginDirs(ctx) }

// LoadedPlugins returns the chain of the pod network as the runtime has loaded it, or nil if that is not known.
func (h *Handler) LoadedPlugins() []string { return h.chain.Plugins() }

// precedesNodeSetup reports whether a time is before the chart first chained the plugin on this node.
func (h *Handler) precedesNodeSetup(t time.Time) bool {
	if h.chain.ConfDir == "" {
		return false
	}
	chained := install.ReadRecord(h.cfg.StateDir).Since
	if chained.IsZero() { // the installer starts together with the daemon, and may not have finished
		chained = h.health.StartTime()
	}
	return t.Before(chained)
}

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
