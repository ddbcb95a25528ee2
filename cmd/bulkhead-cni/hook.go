package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

const hookUsage = `Usage:
  bulkhead-cni hook install [flags]     install the Podman hook (bulkhead-cni install does this if Podman does not use CNI)
  bulkhead-cni hook uninstall [flags]   remove the hook; running containers keep their rules
  bulkhead-cni hook [flags]             run as an OCI hook, with the container's state on stdin

Flags:
`

// hook implements "bulkhead-cni hook". It returns the exit code: 0 for success, 1 for an error, 2 for wrong usage.
func hook(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	action := ""
	if len(args) > 0 && (args[0] == "install" || args[0] == "uninstall") {
		action = args[0]
		args = args[1:]
	}
	c := cni.DefaultConfig()
	flags := flag.NewFlagSet("bulkhead-cni hook", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprint(stderr, hookUsage)
		flags.PrintDefaults()
	}
	flags.Func("socket", "unix `socket` of bulkheadd (default "+c.Socket+")", c.SetSocket)
	flags.Func("failure-policy", "`closed`: without bulkheadd no container starts; "+
		"open: it starts without rules, and bulkheadd adopts it on its return; auto: open while nothing is enforced (default closed)", c.SetFailurePolicy)
	flags.Func("timeout", "`duration` of one call to bulkheadd (default "+c.Timeout.String()+")", c.SetTimeout)
	dir := flags.String("dir", cni.HooksDir, "install, uninstall: `folder` of hooks, hooks_dir of containers.conf")
	program := flags.String("program", "", "install: `path` at which Podman finds this program (default: its current path)")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return 2
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(stderr, "bulkhead-cni hook: %s: unexpected; see bulkhead-cni hook --help\n", flags.Arg(0))
		return 2
	}
	var err error
	switch action {
	case "install":
		err = install.InstallHook(stdout, *dir, *program, c)
	case "uninstall":
		err = install.RemoveHook(stdout, *dir)
	default:
		c.GraceDir = cmp.Or(os.Getenv(downtime.GraceEnv), c.GraceDir)
		err = cni.Hook(stdin, c)
	}
	if err != nil {
		fmt.Fprintln(stderr, "bulkhead-cni:", err)
		return 1
	}
	return 0
}
