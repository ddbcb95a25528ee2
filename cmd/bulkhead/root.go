package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/alertcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/changecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clustercmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/doctorcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/nodecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/policycmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/protect"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/trafficcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/upgradecheck"
)

// app builds the commands, with one method for each.
type app struct{ *cli.Env }

// run executes one command line and returns the exit code. It is separate from main so that deferred calls run before
// the process exits.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{cli.NewEnv(stdin, stdout, stderr)}
	a.Plugin = strings.HasPrefix(strings.ToLower(filepath.Base(os.Args[0])), "kubectl-")
	a.ShowProgress()
	root := a.root()
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	err := root.ExecuteContext(ctx)
	cli.Closing.Lock() // keeps exitOnSignal from ending the process during the cleanup
	defer cli.Closing.Unlock()
	if closeErr := a.Close(); closeErr != nil {
		err = closeErr
	}
	return a.Exit(ctx, err)
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "bulkhead",
		Short: "Learn, generate and enforce network policies",
		Long: `Bulkhead learns which services connect to each other, generates network policies and enforces them.

  bulkhead protect -n NAME     take a namespace or Compose project from learning to enforcement
  bulkhead ui                  open the service map
  bulkhead alerts              see what was denied, and why
  bulkhead mode --all learn    allow all traffic immediately

Commands use the daemon on this machine. As "kubectl bulkhead", or with --context, they use a Kubernetes cluster.

Exit codes: 0 success, 1 error, 2 invalid usage, 3 refused or denied, 4 further steps are needed,
130 or 143 interrupted by SIGINT or SIGTERM.`,
		Version:       cli.ReadBuild().String(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cli.NoArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.NoEmptyArgs(cmd, args); err != nil {
				return err
			}
			a.warnOfIgnoredFlags(cmd)
			if err := a.CheckGlobals(cmd); err != nil {
				return err
			}
			return cli.CheckOutLimits(cmd)
		},
	}
	if a.Plugin {
		root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl bulkhead"}
	}
	root.SetVersionTemplate("bulkhead {{.Version}}\n")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd.HasSubCommands() { // the flags of a misspelled command are unknown too, so report the command
			if argsErr := cmd.ValidateArgs(cmd.Flags().Args()); argsErr != nil {
				return argsErr
			}
		}
		return cli.Usage(cmd, "%v", err)
	})
	a.GlobalFlags(root)
	a.addCommands(root)
	cli.ExtendDurations(root)
	shortenSwitches(root)
	cli.Namespaced(root, "workloads", "graph", "flows", "top", "names", "alerts", "learn", "review", "mode", "protect",
		"exposure", "quarantine", "policy get", "policy shadow", "policy delete", "policy promote", "alerts ack")
	moveRareFlagsToTopic(root)
	shortenHelp(root)
	wrapHelp(root)
	return root
}

func (a *app) addCommands(root *cobra.Command) {
	cli.Group(root, "Main commands:",
		protect.Command(a.Env),
		policycmd.Exposure(a.Env),
		changecmd.Allow(a.Env),
		changecmd.Deny(a.Env),
		nodecmd.Status(a.Env),
		trafficcmd.Graph(a.Env),
		nodecmd.UI(a.Env),
		alertcmd.Alerts(a.Env),
		alertcmd.Quarantine(a.Env),
		trafficcmd.Explain(a.Env),
		changecmd.Undo(a.Env),
		changecmd.Mode(a.Env),
		a.policy(),
		doctorcmd.Doctor(a.Env),
	)
	cli.Group(root, "Roll out policy step by step:",
		trafficcmd.Learn(a.Env),
		trafficcmd.Review(a.Env),
		changecmd.Export(a.Env),
	)
	cli.Group(root, "Inspect traffic and rules:",
		trafficcmd.Workloads(a.Env),
		trafficcmd.Flows(a.Env),
		trafficcmd.Top(a.Env),
		trafficcmd.Names(a.Env),
		trafficcmd.Trace(a.Env),
		trafficcmd.Rules(a.Env),
	)
	cli.Group(root, "Manage the installation:",
		nodecmd.Adopt(a.Env),
		clustercmd.Cluster(a.Env),
		nodecmd.Audit(a.Env),
		upgradecheck.Command(a.Env),
		doctorcmd.SupportBundle(a.Env),
	)
	root.AddCommand(nodecmd.Version(a.Env), nodecmd.DialStdio(a.Env), doctorcmd.ProbeAgent(a.Env))
}
