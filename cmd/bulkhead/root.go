package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// labFolder is where labs of internal/lab keep their sockets: N/api.sock.
const labFolder = "/run/bulkhead-lab"

// app is what every command works with: the streams it was started with and the global flags.
type app struct {
	in       io.Reader
	out, err io.Writer
	color    bool // out is a terminal and NO_COLOR is not set
	askable  bool // in is a terminal, so a question can be answered

	socket string
	lab    string
	output string // table, wide, name, json or yaml

	watch bool          // list again and again
	every time.Duration // so often

	command string // the one that runs: "bulkhead policy lint"
	side    string // how it takes standard input as the side of a comparison that is read; "": by -f -
	verbose bool   // tell what was passed over, one by one
}

// run executes one command line and returns the exit code. It is main without the process, so that
// deferred clean-up happens.
func run(ctx context.Context, args []string, in io.Reader, out, err io.Writer) int {
	a := &app{every: watchEvery, in: in, out: out, err: err, color: colorful(out), askable: terminal(in)}
	root := a.root()
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(err)
	return a.exit(ctx, root.ExecuteContext(ctx))
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "bulkhead",
		Short: "Control the Bulkhead daemon of this machine",
		Long: `Learn which service connects to which, write that as policy, and enforce it. Most commands ask the
daemon of this machine.

Modes learn and alert block nothing. To let everything pass at once: bulkhead mode --all learn

Exit codes: 0 done, 1 an error, 2 wrong usage, 3 refused or denied.`,
		Version:       readBuild().String(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if err := noneEmpty(cmd, args); err != nil {
				return err
			}
			return a.checkGlobals(cmd)
		},
	}
	root.SetVersionTemplate("bulkhead {{.Version}}\n")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd.HasSubCommands() { // a misspelt command's flags are unknown, too: tell of the command
			if unknown := cmd.ValidateArgs(cmd.Flags().Args()); unknown != nil {
				return unknown
			}
		}
		return usage(cmd, "%v", err)
	})
	f := root.PersistentFlags()
	f.StringVar(&a.socket, "socket", "", "the daemon's socket (environment BULKHEAD_SOCKET; default "+api.DefaultSocket+")")
	f.StringVar(&a.lab, "lab", "", "talk to the daemon of this lab ("+labFolder+"/LAB/api.sock)")
	f.StringVarP(&a.output, "output", "o", "table", "table, wide, json or yaml; for lists also name: one a line, as other commands take it")
	complete(root, "output", "table", "wide", "name", "json", "yaml")
	group(root, "Roll out policy:", a.learn(), a.review(), a.policy(), a.mode())
	group(root, "See what happens, and why:", a.status(), a.workloads(), a.graph(), a.flows(), a.top(), a.names(), a.alerts(), a.explain(), a.trace(), a.rules(), a.ui())
	group(root, "Run the installation:", a.doctor(), a.adopt(), a.cluster(), a.audit(), a.supportBundle())
	root.AddCommand(a.version())
	return root
}

// group adds commands below a title of the help.
func group(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
		parent.AddCommand(c)
	}
}

// alsoPrints says that a command knows another value of --output.
func alsoPrints(cmd *cobra.Command, format string) {
	cmd.Annotations = map[string]string{"output": format}
}

func (a *app) checkGlobals(cmd *cobra.Command) error {
	a.command = cmd.CommandPath()
	formats, known := []string{"table", "wide", "json", "yaml"}, "table, wide, json or yaml"
	if also := cmd.Annotations["output"]; also != "" {
		formats, known = append(formats, also), "table, wide, json, yaml or "+also
	}
	if !slices.Contains(formats, a.output) {
		return usage(nil, "output %q: want %s", a.output, known)
	}
	if a.lab != "" && a.socket != "" {
		return usage(nil, "--lab and --socket both name a daemon; give one of them")
	}
	if a.lab != "" && (strings.ContainsRune(a.lab, '/') || a.lab == "." || a.lab == "..") {
		return usage(nil, "lab %q: want the lab's name, not a path", a.lab)
	}
	if _, err := os.Stat(filepath.Join(labFolder, a.lab)); a.lab != "" && os.IsNotExist(err) {
		return fmt.Errorf("lab %s: not up; start it with: bulkhead-lab up --name %s -f FILES", a.lab, a.lab)
	}
	return nil
}

// client gives the daemon that the global flags and the environment name. Nothing is dialled yet.
func (a *app) client() *api.Client {
	c := api.NewClient(a.socketPath())
	c.Each(a.showable)
	return c
}

func (a *app) socketPath() string {
	switch {
	case a.lab != "":
		return filepath.Join(labFolder, a.lab, "api.sock")
	case a.socket != "":
		return a.socket
	case os.Getenv("BULKHEAD_SOCKET") != "":
		return os.Getenv("BULKHEAD_SOCKET")
	}
	return api.DefaultSocket
}
