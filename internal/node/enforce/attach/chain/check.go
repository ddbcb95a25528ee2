// Package chain monitors whether the node's container runtime calls the CNI plugin for new containers, or else
// asks the daemon through NRI.
package chain

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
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
	NRI     func() bool // reports whether the daemon is registered with the runtime's NRI
}

// State is how new containers get their rules.
type State struct {
	Attachment string // see [api.Status.Attachment]
	Reason     string // with NRI: why the plugin is not chained
	Problem    string // why new containers do not start or start without rules; "" if they get them
}

func (n Node) check(ctx context.Context) State {
	var s State
	if n.ConfDir == "" {
		s = n.checkHost(ctx)
	} else {
		s = n.checkPodNetwork(ctx)
	}
	record := install.ReadRecord(n.StateDir)
	if s.Attachment == api.AttachmentNRI && record.Contested != "" {
		s.Reason = "another program keeps removing it from " + record.Contested
	}
	if record.Error != "" && s.Problem != "" {
		s.Problem += "; installer: " + record.Error
	}
	if record.Error != "" && s.Reason != "" {
		s.Reason += "; installer: " + record.Error
	}
	return s
}

// checkHost checks a node that need not run pods. It does if its runtime offers NRI and has a network for them.
func (n Node) checkHost(ctx context.Context) State {
	if gaps := install.Gaps(n.StateDir); len(gaps) > 0 || !n.hasNRI() {
		return State{Problem: strings.Join(gaps, "; ")}
	}
	var chained bool
	var cause string
	if loaded := n.load(ctx); loaded != nil {
		if len(loaded.Plugins) == 0 {
			return State{}
		}
		chained = slices.Contains(loaded.Plugins, pluginName)
		cause = callsOnly(loaded)
	} else {
		pods, ok := install.PodChain()
		if !ok {
			return State{}
		}
		chained = pods.Ours
		cause = pods.File + notListed
	}
	if chained {
		return State{Attachment: api.AttachmentChain}
	}
	return State{Attachment: api.AttachmentNRI, Reason: cause}
}

// checkPodNetwork checks the configuration that the runtime has loaded, or else that in the files.
func (n Node) checkPodNetwork(ctx context.Context) State {
	var cause string
	switch loaded := n.load(ctx); {
	case loaded == nil:
		cause = n.checkFiles(ctx)
	case !slices.Contains(loaded.Plugins, pluginName):
		cause = n.whyUnchained(loaded)
	case lacksPlugin(loaded):
		return State{Problem: fmt.Sprintf(
			"new pods cannot start until the installer has repaired the chain: it names bulkhead-cni, which is not in %s; %s",
			strings.Join(loaded.BinDirs, " or "), checkValues)}
	case n.hasOtherBinDir(loaded):
		return State{Problem: fmt.Sprintf("bulkhead-cni is chained, but %s, so new pods may not start or call an outdated CNI plugin; %s",
			n.otherBinDir(loaded), checkValues)}
	}
	switch {
	case cause == "":
		return State{Attachment: api.AttachmentChain}
	case n.hasNRI():
		return State{Attachment: api.AttachmentNRI, Reason: cause}
	}
	return State{Problem: "bulkhead-cni is not chained, so new pods start without rules: " + cause}
}

func (n Node) hasNRI() bool { return n.NRI != nil && n.NRI() }

const notListed = " does not list it"

func callsOnly(loaded *runtimes.LoadedCNI) string {
	return "the runtime calls only " + strings.Join(loaded.Plugins, ", ")
}

const checkValues = "check the chart values host.cniConf and host.cniBin"

func (n Node) hasOtherBinDir(loaded *runtimes.LoadedCNI) bool {
	return n.BinDir != "" && len(loaded.BinDirs) > 0 && !slices.Contains(loaded.BinDirs, n.BinDir)
}

func (n Node) otherBinDir(loaded *runtimes.LoadedCNI) string {
	return fmt.Sprintf("the runtime looks for CNI plugins in %s, not %s", strings.Join(loaded.BinDirs, " and "), n.BinDir)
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
	return callsOnly(loaded)
}

func (n Node) checkFiles(ctx context.Context) string {
	chains, err := install.Chains(ctx, n.ConfDir)
	switch {
	case len(chains) == 0 && err != nil:
		return err.Error()
	case len(chains) == 0:
		return "no network is configured in " + n.ConfDir + "; check the main CNI plugin and the chart value host.cniConf"
	case !chains[0].Ours:
		return chains[0].File + notListed
	}
	return ""
}
