package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"syscall"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/uninstall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/auditing"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// mainSwitch is "bulkheadd switch", which "bulkhead mode" runs on a node whose daemon does not answer.
func mainSwitch(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("bulkheadd switch", flag.ContinueOnError)
	file := flags.String("config", DefaultConfigFile, "configuration `file`; it counts only if no daemon has started since the boot")
	socket := flags.String("socket", "", "`path` of the daemon's socket (default: the configured one)")
	who := flags.String("who", "", "`user` to record (default: the caller)")
	lift := flags.Bool("lift", false, "turn the switch off")
	check := flags.Bool("check", false, "only report whether the switch has removed the rules")
	if code, ended := onlyFlags(flags, args, stderr); ended {
		return code
	}

	cfg, err := config.Load(*file)
	if err != nil { // a broken configuration may be why the daemon is down
		cfg, _ = config.Parse(*file, nil) // the defaults are valid
	}
	if *socket != "" && *socket != cfg.Socket { // the configuration describes another daemon
		cfg = config.Config{Socket: *socket}
	}
	sw := uninstall.Switch{Config: cfg, Who: cmp.Or(*who, auditing.OwnUser()), Lift: *lift, Check: *check, Progress: stderr}
	out, err := sw.Run(context.Background())
	if err == nil {
		err = json.NewEncoder(stdout).Encode(out)
	}
	if err == nil && len(out.NotStarted) > 0 {
		return downtime.ExitNotStarted
	}
	return exitCode(flags, err, stderr)
}

// restartIfOvertaken replaces the process when the emergency switch was used while the daemon did not answer. Its tables
// are gone then, so an orderly shutdown would store a state that is not true. It returns when ctx ends.
func (d *Daemon) restartIfOvertaken(ctx context.Context, log *slog.Logger) {
	_ = routine.Every(ctx, time.Second, func() { // it returns no error
		if !d.node.Outage.Overtaken() {
			return
		}
		log.Warn("restarting", "reason", "the emergency switch was used while the daemon did not answer")
		program, err := os.Executable()
		if err == nil {
			err = syscall.Exec(program, os.Args, os.Environ())
		}
		fmt.Fprintln(os.Stderr, "bulkheadd: restart:", err)
		os.Exit(1) // the init system or the kubelet starts it again
	})
}
