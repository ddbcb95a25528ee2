package install

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/bulkhead-firewall/bulkhead/api"
)

const usage = `Usage:
  bulkhead-cni install [flags]     add the CNI plugin to the configuration of this node's container runtimes,
                                   a hook if Podman does not use CNI, and a runtime wrapper if Docker is running
  bulkhead-cni uninstall [flags]   restore their configuration
  bulkhead-cni status [flags]      show that configuration, and containers that run without rules;
                                   exits with 3 if there is a problem
  bulkhead-cni hook install        install only the hook; see bulkhead-cni hook --help
  bulkhead-cni holder [flags]      the same as bulkheadd holder, in less memory

A container runtime calls the same program with its request in CNI_* variables.

Flags:
`

// Exit codes.
const (
	exitOK      = 0
	exitError   = 1
	exitUsage   = 2
	exitProblem = 3 // status found a problem
)

// Main runs the installer's commands and returns the exit code.
func Main(args []string, stdout, stderr io.Writer) int {
	o := Options{Out: stdout}
	watch := false
	flags := o.flagSet(&watch, stderr)
	command := ""
	if len(args) > 0 {
		command = args[0]
		args = args[1:]
	}
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return exitOK
		}
		return exitUsage
	}
	flags.Visit(func(f *flag.Flag) { o.noCopySet = o.noCopySet || f.Name == "no-copy" })
	if err := o.check(flags.Args(), watch); err != nil {
		fmt.Fprintln(stderr, "bulkhead-cni:", err)
		return exitUsage
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var err error
	switch command {
	case "install":
		if watch {
			err = o.Watch(ctx)
		} else {
			err = o.Install(ctx)
		}
	case "uninstall":
		err = o.Uninstall()
	case "status":
		var good bool
		good, err = o.Status(ctx)
		if err == nil && !good {
			return exitProblem
		}
	case "help", "--help", "-h":
		flags.Usage()
	default:
		fmt.Fprintf(stderr, "bulkhead-cni: unknown command %q; want install, uninstall, status or hook\n", command)
		return exitUsage
	}
	if err != nil {
		fmt.Fprintln(stderr, "bulkhead-cni:", err)
		return exitError
	}
	return exitOK
}

// flagSet returns the flags of all commands, which set the fields of o and *watch.
func (o *Options) flagSet(watch *bool, stderr io.Writer) *flag.FlagSet {
	flags := flag.NewFlagSet("bulkhead-cni", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, usage)
		flags.PrintDefaults()
	}
	flags.StringVar(&o.Root, "root", "", "`folder` at which the node's file system is mounted; prefixed to all other paths")
	flags.StringVar(&o.ConfDir, "conf-dir", "",
		"`folder` of the CNI configuration (default: from the containerd or CRI-O configuration, else "+defaultConfDir+")")
	flags.StringVar(&o.BinDir, "bin-dir", "",
		"`folder` of the CNI plugins (default: from the runtime's configuration, else the first that exists of "+
			strings.Join(defaultBinDirs, ", ")+")")
	flags.StringVar(&o.StateDir, "state-dir", "/var/lib/bulkhead",
		"the daemon's state `folder`, where the original configuration is backed up")
	flags.StringVar(&o.Socket, "socket", api.DefaultSocket, "the daemon's `socket`")
	flags.StringVar(&o.FailurePolicy, "failure-policy", "",
		"install: `closed`, open, or auto (open while nothing is enforced): whether new containers start while the daemon is down (default: the previous choice, else auto)")
	flags.BoolVar(&o.All, "all", false,
		"all networks in the folder (default: the pod network and nerdctl's networks, or all if Podman uses CNI)")
	flags.BoolVar(&o.DryRun, "dry-run", false, "print the changes without making them")
	flags.DurationVar(&o.Wait, "wait", 0, "install: how long to wait for a network and for the daemon")
	flags.BoolVar(watch, "watch", false, "install: keep running, and add the CNI plugin again whenever the configuration is rewritten")
	flags.BoolVar(&o.upgrade, "upgrade", false, "install: update Docker's runtime wrapper, but do not add it (implied by --watch)")
	flags.BoolVar(&o.noCopy, "no-copy", false,
		"install: add no NAME"+copySuffix+", for runtimes that attach pods to every file of the folder (default: the previous choice)")
	return flags
}

// check validates the flags and arguments.
func (o Options) check(operands []string, watch bool) error {
	paths := map[string]string{
		"root":      o.Root,
		"conf-dir":  o.ConfDir,
		"bin-dir":   o.BinDir,
		"state-dir": o.StateDir,
		"socket":    o.Socket,
	}
	for name, path := range paths {
		if path != "" && !filepath.IsAbs(path) {
			return fmt.Errorf("--%s %q: want an absolute path", name, path)
		}
	}
	switch {
	case len(operands) > 0:
		return fmt.Errorf("%q: unexpected; it takes flags only", operands[0])
	case o.StateDir == "" || o.Socket == "":
		return errors.New("--state-dir and --socket: want a path")
	case !slices.Contains([]string{"", policyAuto, "closed", "open"}, o.FailurePolicy):
		return fmt.Errorf("--failure-policy %q: want auto, closed or open", o.FailurePolicy)
	case watch && o.DryRun:
		return errors.New("--watch cannot be combined with --dry-run")
	}
	return nil
}
