package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// flagGroups is a set of groups of global flags. Every command accepts all global flags, but few use all of them.
type flagGroups uint8

const (
	scopeFlags flagGroups = 1 << iota
	outputFlag
	connectionFlags

	allFlags = scopeFlags | outputFlag | connectionFlags
)

// globalFlags gives the group of each global flag.
var globalFlags = []struct {
	name  string
	group flagGroups
}{
	{"namespace", scopeFlags}, {"all-namespaces", scopeFlags}, {"output", outputFlag},
	{"socket", connectionFlags}, {"lab", connectionFlags}, {"kubeconfig", connectionFlags}, {"context", connectionFlags},
	{"as", connectionFlags}, {"as-group", connectionFlags}, {"bulkhead-namespace", connectionFlags},
}

// commandsUsing maps each combination of flag groups to the commands that use exactly those groups.
var commandsUsing = map[flagGroups][]string{
	allFlags: {
		"allow", "deny", "exposure", "quarantine",
		"alerts", "alerts show", "explain", "export", "flows", "flows forget", "flows import", "graph", "learn", "mode", "names",
		"policy apply", "policy delete", "policy diff", "policy generate", "policy get", "policy handover", "policy history",
		"policy promote", "policy rollback", "policy shadow", "policy simulate", "protect", "review", "review accept", "review refuse",
		"top", "trace", "undo", "workloads", "alerts allow", "alerts block", "alerts ack",
	},
	outputFlag | connectionFlags: {
		"adopt", "alerts mute", "audit", "audit verify", "cluster forget", "cluster keys install", "cluster keys list",
		"cluster keys remove", "cluster keys use", "cluster leave", "cluster merge",
		"cluster status", "doctor", "policy confirm", "policy lint", "rules",
		"status", "support-bundle", "upgrade-check", "alerts quarantine",
	},
	scopeFlags | connectionFlags: {"ui"},
	scopeFlags | outputFlag:      {"policy convert", "policy explain"},
	connectionFlags:              {"flows export"},
	outputFlag:                   {"policy engines", "policy test", "policy verdicts", "policy verify", "version"},
	0:                            {"cluster keys generate", "policy keygen", "policy schema", "policy sign"},
}

// usedFlags returns the global flags that a command uses. It returns false for a command that only prints help or is
// run by other programs.
func usedFlags(cmd *cobra.Command) (flagGroups, bool) {
	path := pathOf(cmd)
	for groups, paths := range commandsUsing {
		if slices.Contains(paths, path) {
			return groups, true
		}
	}
	return 0, false
}

// warnOfIgnoredFlags names the global flags that were given and that a command does not use.
func (a *app) warnOfIgnoredFlags(cmd *cobra.Command) {
	used, listed := usedFlags(cmd)
	if !listed {
		return
	}
	for _, f := range globalFlags {
		ignored := used&f.group == 0
		if ignored && cmd.Flags().Changed(f.name) {
			a.Warn("this command ignores --%s", f.name)
		}
	}
}
