package daemon

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/holdercmd"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/delivery"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/uninstall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/heaplimit"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// DefaultConfigFile is read if --config is not given. It is optional.
const DefaultConfigFile = "/etc/bulkhead/bulkheadd.yaml"

const usage = `Usage:
  bulkheadd [flags]                      enforce policy on this node's workloads
  bulkheadd holder [flags]               protect the rules while bulkheadd is stopped
  bulkheadd release [flags] [NETNS ...]  remove all rules, while bulkheadd is stopped
  bulkheadd switch [flags]               set the emergency switch without a daemon; bulkhead mode calls this
  bulkheadd cleanup [flags]              clean this node up when Kubernetes deletes the DaemonSet
  bulkheadd test-sinks [flags]           send a test alert to every sink and print each result

Flags:
`

// Main is the program: it reads flags and configuration and runs a Daemon until SIGTERM or SIGINT.
// It returns the exit code: 0 done, 1 an error, 2 wrong usage.
func Main(args []string, stdout, stderr io.Writer) int {
	if len(args) > 0 {
		switch args[0] {
		case "holder":
			return holdercmd.Main("bulkheadd", args[1:], stderr)
		case "release":
			return mainRelease(args[1:], stdout, stderr)
		case "switch":
			return mainSwitch(args[1:], stdout, stderr)
		case "test-sinks":
			return mainTestSinks(args[1:], stdout, stderr)
		case "cleanup":
			return mainCleanup(args[1:], stderr)
		}
	}
	flags := flag.NewFlagSet("bulkheadd", flag.ContinueOnError)
	flags.Usage = func() {
		fmt.Fprint(stderr, usage)
		flags.PrintDefaults()
	}
	file := flags.String("config", DefaultConfigFile, "YAML configuration `file`; the default file is optional")
	check := flags.Bool("check-config", false, "validate the configuration and exit")
	level := flags.String("log-level", "", "debug, info, warn or error; overrides the configuration's logLevel")
	showVersion := flags.Bool("version", false, "print the version")
	if code, ended := onlyFlags(flags, args, stderr); ended {
		return code
	}
	if *showVersion {
		fmt.Fprintln(stdout, "bulkheadd", version.Release())
		return 0
	}
	var cfg startConfig
	var err error
	if *check {
		cfg.Config, _, err = configFileOf(flags, *file).load()
	} else {
		cfg, err = configFileOf(flags, *file).loadForStart()
	}
	if err == nil && *level != "" {
		cfg.LogLevel = *level
		_, err = config.ParseLevel(*level)
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return 1
	}
	if *check {
		fmt.Fprintln(stdout, "configuration is valid")
		warnIfEmpty(*file, stderr)
		warnOfNodeCalls(&cfg.Config, stderr)
		return 0
	}
	if err := run(cfg, stderr); err != nil {
		fmt.Fprintln(stderr, "bulkheadd:", err)
		return 1
	}
	return 0
}

// run runs a daemon until SIGTERM or SIGINT.
func run(c startConfig, stderr io.Writer) error {
	l, _ := config.ParseLevel(c.LogLevel) // Main has validated the level
	log := slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{Level: l}))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	uninstall.AwaitCleanup(c.Config, ctx, log)
	if ctx.Err() != nil {
		return nil
	}
	d := New(c.Config, log)
	d.started = &c
	heaplimit.Start(ctx, func() int {
		return d.node.Index.Count(identity.SourceKube) + d.node.Index.Count(identity.SourceGossip)
	})
	go d.restartIfOvertaken(ctx, log) // stop ends it
	return d.Run(ctx)
}

// mainRelease is "bulkheadd release".
func mainRelease(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("bulkheadd release", flag.ContinueOnError)
	file := flags.String("config", DefaultConfigFile, "configuration `file` of the stopped daemon")
	if code, ended := parseFlags(flags, args, stderr); ended {
		return code
	}
	cfg, err := configOf(flags, *file)
	if err == nil {
		err = uninstall.Release(cfg, flags.Args(), stdout)
	}
	return exitCode(flags, err, stderr)
}

// mainTestSinks is "bulkheadd test-sinks".
func mainTestSinks(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("bulkheadd test-sinks", flag.ContinueOnError)
	file := flags.String("config", DefaultConfigFile, "YAML `file` with the sinks")
	if code, ended := onlyFlags(flags, args, stderr); ended {
		return code
	}
	cfg, err := configOf(flags, *file)
	if err == nil {
		err = delivery.Probe(context.Background(), &cfg, stdout)
	}
	return exitCode(flags, err, stderr)
}

// exitCode prints the error of a subcommand, if any, and returns its exit code.
func exitCode(flags *flag.FlagSet, err error, stderr io.Writer) int {
	if err != nil {
		fmt.Fprintf(stderr, "%s: %v\n", flags.Name(), err)
		return 1
	}
	return 0
}

// parseFlags parses the flags. ended is true if the program must exit with code, after --help or wrong usage.
func parseFlags(flags *flag.FlagSet, args []string, stderr io.Writer) (code int, ended bool) {
	flags.SetOutput(stderr)
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		return 0, true
	}
	if err != nil {
		return 2, true
	}
	return 0, false
}

// onlyFlags is parseFlags for commands without positional arguments.
func onlyFlags(flags *flag.FlagSet, args []string, stderr io.Writer) (code int, ended bool) {
	code, ended = parseFlags(flags, args, stderr)
	if !ended && flags.NArg() > 0 {
		fmt.Fprintf(stderr, "%s: %s: unexpected; it takes flags only\n", flags.Name(), flags.Arg(0))
		return 2, true
	}
	return code, ended
}

// mainCleanup is "bulkheadd cleanup".
func mainCleanup(args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet("bulkheadd cleanup", flag.ContinueOnError)
	file := flags.String("config", DefaultConfigFile, "configuration `file` of the daemon")
	secret := flags.String("gossip-secret", "", "`name` of a Secret in which to generate the gossip key if it has none")
	standby := flags.Bool("standby", false, "clean up only if no other cleanup process is left on this node")
	if code, ended := onlyFlags(flags, args, stderr); ended {
		return code
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cfg, err := configOf(flags, *file)
	if err == nil {
		err = uninstall.Cleanup(cfg, ctx, uninstall.CleanupOptions{GossipSecret: *secret, Standby: *standby}, stderr)
	}
	return exitCode(flags, err, stderr)
}
