package doctorcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// The results of a check.
const (
	checkOK   = "ok"
	checkWarn = "warn"
	checkFail = "fail" // policy is not enforced, or will not be for the next container
)

// defaultConfDir is where runtimes read their CNI configuration.
const defaultConfDir = "/etc/cni/net.d"

// finding is the result of one check, with its remedy.
type finding struct {
	State string   `json:"state"`
	Check string   `json:"check"`
	Text  string   `json:"text"`
	Do    string   `json:"do,omitempty"`
	Nodes []string `json:"nodes,omitempty"` // that it applies to, if several were checked
}

// doctor gathers findings.
type doctor struct {
	findings   []finding
	usesNRI    bool   // the daemon attaches pods although the plugin is not chained
	confDir    string // the CNI directory in the daemon's configuration, if any
	elsewhere  bool   // --node names another node
	kubernetes bool   // the daemons are pods
	clustered  bool   // the daemon is a member of a cluster
	pending    bool   // a workload is getting its first rules

	answered bool              // the daemon has returned its status
	missing  []api.MissingNode // the nodes that it lacks
}

// report adds a finding. The remedy, which may be empty, comes before the format of the finding's text.
func (d *doctor) report(state, check, remedy, format string, args ...any) {
	d.findings = append(d.findings, finding{State: state, Check: check, Text: fmt.Sprintf(format, args...), Do: remedy})
}

func (a *app) doctor() *cobra.Command {
	var confDir, hooksDir string
	var withPackets bool
	var probeNodes []string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check the installation on all nodes and suggest a fix for each problem",
		Long: `Check the installation on all nodes and suggest a fix for each problem. It covers the daemon, kernel, CNI
configuration, workloads, policies, cluster and clock. Nodes that do not answer are named. Each daemon compares the
rules in the kernel with policy, and repairs a difference. Nothing else is changed.

With --probe, verify a Kubernetes installation with real packets instead. It starts unprivileged pods from
Bulkhead's image in a temporary namespace, and tries each path without enforcement, allowed and denied.

Exit codes: 0 no check failed (there may be warnings), 1 a check failed.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if withPackets || len(probeNodes) > 0 {
				return a.probe(cmd, probeNodes)
			}
			return a.runChecks(cmd.Context(), confDir, hooksDir)
		},
	}
	cmd.Flags().StringVar(&confDir, "cni-conf-dir", defaultConfDir, "`folder` of the runtime's CNI configuration")
	cmd.Flags().StringVar(&hooksDir, "hooks-dir", defaultHooksDir, "`folder` of Podman's hooks, hooks_dir of containers.conf")
	cmd.Flags().BoolVar(&withPackets, "probe", false, "verify a Kubernetes installation with real packets, in a temporary namespace")
	cmd.Flags().StringSliceVar(&probeNodes, "probe-nodes", nil,
		"probe these `nodes`; the first gets the server (default: two that run a daemon)")
	return a.NodeFlag(cmd)
}

// runChecks runs doctor without --probe.
func (a *app) runChecks(ctx context.Context, confDir, hooksDir string) error {
	d := &doctor{kubernetes: a.Kube != nil}
	if d.kubernetes {
		d.platforms(ctx, a.Kube.Client, a.Node)
	}
	if a.Node != "" {
		own, err := a.Client().Status(ctx)
		d.elsewhere = err == nil && own.Node != a.Node
	}
	d.settledDaemon(ctx, a.Client(), a.NodesStatus)
	if d.answered {
		d.rules(cli.Gather(ctx, a.Env, a.Client().CheckRules))
	}
	// The runtimes of this machine are irrelevant for a lab, a cluster or another node.
	if a.Lab == "" && a.Kube == nil && !d.elsewhere {
		d.host(ctx, confDir, hooksDir)
	}
	if err := a.Print(d.findings, func() { a.printChecks(d.findings) }); err != nil {
		return err
	}
	failed := slices.ContainsFunc(d.findings, func(f finding) bool { return f.State == checkFail })
	return cli.ExitIf(failed, cli.ExitError)
}

var checkTones = map[string]terminal.Tone{checkWarn: terminal.Warning, checkFail: terminal.Loss}

func (a *app) printChecks(list []finding) {
	for _, f := range list {
		a.Stdout().Toned(checkTones[f.State], fmt.Sprintf("%-5s %-10s ", f.State, f.Check), "%s", terminal.Message(f.Text))
		if f.Do != "" {
			a.Stdout().Item(fmt.Sprintf("%-16s → ", ""), "%s", terminal.Message(f.Do))
		}
	}
}
