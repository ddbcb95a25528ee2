// Package chain monitors whether the node's container runtime calls the CNI plugin for new containers.
package chain

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/runtimes"
)

// Node describes where the plugin is expected.
type Node struct {
	StateDir string
	// ConfDir is the directory whose pod network must be chained. If it is empty, only the networks that the
	// installer has chained before are checked: a host may have no CNI at all.
	ConfDir string
	BinDir  string // where the installer puts the plugin, if that is known
	Loaded  func(context.Context) *runtimes.LoadedCNI
}

// check returns why new containers do not start or start without rules, or "" if they get them.
func (n Node) check(ctx context.Context) string {
	var problem string
	if n.ConfDir == "" {
		problem = strings.Join(install.Gaps(n.StateDir), "; ")
	} else {
		problem = n.checkPodNetwork(ctx)
	}
	if problem == "" {
		return ""
	}
	if failure := install.ReadRecord(n.StateDir).Error; failure != "" {
		problem += "; installer: " + failure
	}
	return problem
}

// checkPodNetwork checks the configuration that the runtime has loaded, or else that in the files.
func (n Node) checkPodNetwork(ctx context.Context) string {
	var cause string
	switch loaded := n.load(ctx); {
	case loaded == nil:
		cause = n.checkFiles(ctx)
	case !slices.Contains(loaded.Plugins, pluginName):
		cause = n.whyUnchained(loaded)
	case lacksPlugin(loaded):
		return fmt.Sprintf("new pods cannot start until the installer has repaired the chain: it names bulkhead-cni, which is not in %s; %s",
			strings.Join(loaded.BinDirs, " or "), checkValues)
	case n.hasOtherBinDir(loaded):
		return fmt.Sprintf("bulkhead-cni is chained, but %s, so new pods may not start or call an outdated plugin; %s",
			n.otherBinDir(loaded), checkValues)
	}
	if cause == "" {
		return ""
	}
	return "bulkhead-cni is not chained, so new pods start without rules: " + cause
}

const checkValues = "check the chart values host.cniConf and host.cniBin"

func (n Node) hasOtherBinDir(loaded *runtimes.LoadedCNI) bool {
	return n.BinDir != "" && len(loaded.BinDirs) > 0 && !slices.Contains(loaded.BinDirs, n.BinDir)
}

func (n Node) otherBinDir(loaded *runtimes.LoadedCNI) string {
	return fmt.Sprintf("the runtime looks for plugins in %s, not %s", strings.Join(loaded.BinDirs, " and "), n.BinDir)
}

func (n Node) whyUnchained(loaded *runtimes.LoadedCNI) string {
	switch {
	case n.hasOtherBinDir(loaded):
		return n.otherBinDir(loaded) + "; " + checkValues
	case loaded.Dir != n.ConfDir:
		return fmt.Sprintf("the runtime reads %s, not %s; %s", loaded.Dir, n.ConfDir, checkValues)
	case len(loaded.Plugins) == 0:
		return "the runtime has loaded no network from " + loaded.Dir
	}
	return "the runtime calls only " + strings.Join(loaded.Plugins, ", ")
}

func (n Node) checkFiles(ctx context.Context) string {
	chains, err := install.Chains(ctx, n.ConfDir)
	switch {
	case len(chains) == 0 && err != nil:
		return err.Error()
	case len(chains) == 0:
		return "no network is configured in " + n.ConfDir + "; check the main CNI plugin and the chart value host.cniConf"
	case !chains[0].Ours:
		return chains[0].File + " does not list it"
	}
	return ""
}
