package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/internal/docker"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

// dockerRuntime implements "bulkhead-cni docker-runtime", which Docker's runtime script calls before the real runtime.
// It returns the exit code: 0 to continue, 1 if the container must not start, 2 for wrong usage, 3 for
// [docker.ErrRestartLater].
func dockerRuntime(args []string, stderr io.Writer) int {
	c := cni.DefaultConfig()
	flags := flag.NewFlagSet("bulkhead-cni docker-runtime [flags] -- RUNTIME ARGUMENTS", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Func("socket", "unix `socket` of bulkheadd", c.SetSocket)
	flags.Func("failure-policy", "`closed` or open", c.SetFailurePolicy)
	dataRoot := flags.String("data-root", "/var/lib/docker", "Docker's data `folder`")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	c.GraceDir = cmp.Or(os.Getenv(downtime.GraceEnv), c.GraceDir)
	if err := docker.Wrap(c, *dataRoot, flags.Args()); err != nil {
		fmt.Fprintln(stderr, "bulkhead-cni:", err)
		if errors.Is(err, docker.ErrRestartLater) {
			return 3
		}
		return 1
	}
	return 0
}
