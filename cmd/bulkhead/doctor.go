package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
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

	clustered bool // the daemon is a member of a cluster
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
			if a.Lab == "" && a.Kube == nil { // this machine's runtimes start neither a lab's pods nor a cluster's
				d.host(cmd.Context(), confDir, hooksDir)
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
	cmd.Flags().StringVar(&hooksDir, "hooks-dir", defaultHooksDir, "`folder` of Podman's hooks, hooks_dir of containers.conf")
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
	if api.HasCode(err, api.NotReady) || api.HasCode(err, api.Denied) { // the message includes the remedy
		d.say(checkFail, "daemon", "", "%v", err)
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
		d.clustered = true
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
}
