package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/cni"
	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// How a check ends.
const (
	checkOK   = "ok"
	checkWarn = "warn"
	checkFail = "fail" // what policy says is not enforced, or will not be for the next container
)

// defaultConfDir is where runtimes read their CNI configuration.
const defaultConfDir = "/etc/cni/net.d"

// podRuntimes are those of containerd and CRI-O, which call CNI plugins where Podman does not.
var podRuntimes = append([]string{"/run/crio/crio.sock"}, cni.ContainerdSockets...)

// finding is what one check found, and what to do about it.
type finding struct {
	State string `json:"state"`
	Check string `json:"check"`
	Text  string `json:"text"`
	Do    string `json:"do,omitempty"`
}

// doctor gathers findings.
type doctor struct {
	findings []finding
	confDir  string // the CNI directory in the daemon's configuration, if any
}

func (d *doctor) say(state, check, do, format string, args ...any) {
	d.findings = append(d.findings, finding{state, check, fmt.Sprintf(format, args...), do})
}

func (a *app) doctor() *cobra.Command {
	var confDir, hooksDir string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check this node's installation and suggest a fix for each problem",
		Long: `Check this node's installation and suggest a fix for each problem. It covers the daemon, kernel, CNI configuration,
workloads, policies, cluster and clock. Nothing is changed.

Exit codes: 0 no check failed (there may be warnings), 1 a check failed.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d := &doctor{}
			d.daemon(cmd.Context(), a.Client())
			if a.Lab == "" { // no runtime of this machine starts a lab's pods
				d.conflist(cmd.Context(), confDir, d.hook(cmd.Context(), hooksDir))
			}
			if err := a.Print(d.findings, func() error { return a.printChecks(d.findings) }); err != nil {
				return err
			}
			if slices.ContainsFunc(d.findings, func(f finding) bool { return f.State == checkFail }) {
				return cli.ExitWith(cli.ExitError)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&confDir, "cni-conf-dir", defaultConfDir, "`folder` of the runtime's CNI configuration")
	cmd.Flags().StringVar(&hooksDir, "hooks-dir", cni.HooksDir, "`folder` of Podman's hooks, hooks_dir of containers.conf")
	return cmd
}

func (a *app) printChecks(list []finding) error {
	for _, f := range list {
		fmt.Fprintf(a.Out, "%-5s %-10s %s\n", f.State, f.Check, quote.Text(f.Text))
		if f.Do != "" {
			fmt.Fprintf(a.Out, "%-16s → %s\n", "", quote.Text(f.Do))
		}
	}
	return nil
}

// daemon asks it for all that it knows. Without it there is nothing else to ask.
func (d *doctor) daemon(ctx context.Context, c *api.Client) {
	s, err := c.Status(ctx)
	if dial := (*api.DialError)(nil); errors.As(err, &dial) && dial.Unsupported() != "" {
		d.say(checkFail, "kernel", "if the plugin is already installed, let containers start without it: bulkhead-cni uninstall", "%s", dial.Unsupported())
		return
	}
	if err != nil {
		d.say(checkFail, "daemon", "systemctl status bulkheadd; journalctl -u bulkheadd -n 50", "%v", err)
		return
	}
	d.say(checkOK, "daemon", "", "bulkheadd %s answers on %s", s.Version, s.Node)
	warnings := d.kernel(s)
	d.workloads(ctx, c)
	for _, u := range s.Unprotected {
		if !u.HostNetwork { // there no rules can be
			d.say(checkFail, "containers", "bulkhead adopt", "%s/%s runs without rules: %s", u.Namespace, u.Name, u.Reason)
		}
	}
	d.confDir = s.CNIConfDir
	for _, w := range warnings {
		if w == s.Unchained {
			d.say(checkFail, "cni", "see bulkhead-cni status, or the log of the container install", "%s", w)
		} else {
			d.say(checkWarn, "protection", "", "%s", w)
		}
	}
	for _, e := range s.PolicyErrors {
		d.say(checkFail, "policies", "fix the file; its last good version is active until then", "%s", e)
	}
	if k := s.Kubernetes; k != nil && !k.Reached {
		d.say(checkFail, "kubernetes", "the active policies are unchanged; check that this node can reach the API server", "%s does not answer: %s", k.Server, k.Error)
	}
	if m := s.Cluster; m != nil {
		d.cluster(m)
	}
}

// kernel reports the result of the daemon's feature probes, and returns the warnings that have another cause.
func (d *doctor) kernel(s api.Status) (others []string) {
	for _, w := range s.Warnings {
		if strings.HasPrefix(w, "this kernel") {
			d.say(checkWarn, "kernel", "", "%s", w)
		} else {
			others = append(others, w)
		}
	}
	if len(others) == len(s.Warnings) {
		d.say(checkOK, "kernel", "", "%s has the features that Bulkhead needs", s.Kernel)
	}
	return others
}

func (d *doctor) workloads(ctx context.Context, c *api.Client) {
	list, err := c.Workloads(ctx)
	if err != nil {
		d.say(checkFail, "workloads", "", "%v", err)
		return
	}
	here, good := 0, 0
	for _, w := range list {
		if !w.Local {
			continue
		}
		here++
		switch name := w.Namespace + "/" + w.Name; {
		case w.Error != "":
			d.say(checkFail, "workloads", "its previous rules stay active, and the daemon retries automatically", "%s has rules that do not match policy: %s", name, w.Error)
		case !w.Guarded:
			d.say(checkWarn, "workloads", "use a network whose interfaces are veth pairs, or drop CAP_NET_RAW and CAP_NET_ADMIN there",
				"%s", strings.TrimSpace(name+" has an interface without a guard outside of it "+w.Unguarded))
		default:
			good++
		}
	}
	switch {
	case here == 0:
		d.say(checkOK, "workloads", "", "none on this node yet")
	case good == here:
		d.say(checkOK, "workloads", "", "all have their rules and guards: %d", here)
	}
}

func (d *doctor) cluster(m *api.Members) {
	if len(m.Dead) > 0 {
		d.say(checkWarn, "cluster", "bulkhead cluster status; if they will not return: bulkhead cluster forget NODE", "%s: no answer from %s", m.Name, strings.Join(m.Dead, ", "))
	} else {
		d.say(checkOK, "cluster", "", "%s: %s alive", m.Name, cli.Plural(m.Alive, "node", "nodes"))
	}
	var t unix.Timex
	if state, err := unix.Adjtimex(&t); err == nil && state == unix.TIME_ERROR { // it only reads
		d.say(checkWarn, "clock", "start an NTP client, such as systemd-timesyncd or chrony", "not synchronized: concurrent changes are ordered by their timestamps")
	}
}

// hook looks whether Podman calls the plugin as a hook, which it needs where it has no CNI. It says whether it is to.
func (d *doctor) hook(ctx context.Context, dir string) bool {
	file := filepath.Join(dir, cni.HookFile)
	data, err := os.ReadFile(file)
	if os.IsNotExist(err) {
		without := cni.PodmanBackend(ctx) == "netavark"
		if without {
			d.say(checkFail, "hook", "bulkhead-cni install", "Podman uses no CNI here, and Bulkhead's hook is missing: its containers start without rules")
		}
		return without
	}
	var entry struct{ Hook struct{ Path string } }
	if err == nil {
		err = json.Unmarshal(data, &entry)
	}
	if err == nil {
		_, err = os.Stat(entry.Hook.Path)
	}
	if err != nil { // Podman says nothing of it
		d.say(checkFail, "hook", "bulkhead-cni hook install", "%s: %v: Podman starts containers without rules", file, err)
	} else {
		d.say(checkOK, "hook", "", "Podman calls %s for each container: %s", entry.Hook.Path, file)
	}
	return true
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// conflist looks whether the runtimes call the plugin. With a hook Podman reads no list.
func (d *doctor) conflist(ctx context.Context, dir string, hook bool) {
	where := dir
	if dir == defaultConfDir {
		dir, where = d.confDir, cmp.Or(d.confDir, dir) // if empty, the runtimes' configuration decides
	}
	chains, err := install.Chains(ctx, dir)
	if err != nil {
		d.say(checkFail, "cni", "fix the file: containers do not start with it", "%v", err)
	}
	for _, c := range chains {
		switch {
		case c.Ours:
			d.say(checkOK, "cni", "", "%s chains bulkhead-cni", c.File)
		case hook && !slices.ContainsFunc(podRuntimes, exists): // Debian's Podman brings the file for nobody
		case hook:
			d.say(checkWarn, "cni", "bulkhead-cni install", "%s does not name bulkhead-cni: new containers of containerd and CRI-O get no rules", c.File)
		default:
			d.say(checkFail, "cni", "bulkhead-cni install", "%s does not name bulkhead-cni: new containers get no rules", c.File)
		}
	}
	if len(chains) == 0 && err == nil && !hook {
		d.say(checkWarn, "cni", "this is expected with Docker; otherwise set --cni-conf-dir", "no CNI configuration in %s", where)
	}
}
