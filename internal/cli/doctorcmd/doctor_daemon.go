package doctorcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

const (
	// statusWait is how long a daemon may take before it counts as frozen. It waits 8 seconds for other nodes.
	statusWait = 30 * time.Second

	// firstRulesWait limits the wait for workloads that are getting their first rules.
	firstRulesWait = 30 * time.Second
	firstRulesPoll = 250 * time.Millisecond
)

// settledDaemon is like daemon, but repeats the checks while workloads are getting their first rules, as they are
// directly after the installation. Only rules that are still missing afterwards are a failure.
func (d *doctor) settledDaemon(ctx context.Context, c *api.Client, status func(context.Context) (api.Status, error)) {
	before := *d
	deadline := time.After(firstRulesWait)
	for {
		d.daemon(ctx, c, status)
		if !d.pending {
			return
		}

		select {
		case <-ctx.Done():
			return
		case <-deadline:
			return
		case <-time.After(firstRulesPoll):
			*d = before
		}
	}
}

// daemon runs all checks that query the daemon.
func (d *doctor) daemon(ctx context.Context, c *api.Client, status func(context.Context) (api.Status, error)) {
	limited, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	s, err := status(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("the daemon did not answer within %v; try again, or check its log and restart it; "+
			"only if calls are blocked or containers cannot start, allow all traffic: %s", statusWait, command.AllModes("learn"))
	}
	if err != nil {
		d.unreachable(err)
		return
	}
	d.report(checkOK, "daemon", "", "bulkheadd %s answers on %s", s.Version, s.Node)
	d.answered, d.missing = true, s.Missing
	d.confDir = s.CNIConfDir
	d.usesNRI = s.Attachment == api.AttachmentNRI
	d.clustered = s.Cluster != nil
	switch {
	case len(s.Nodes) > 0:
		d.nodes(s.Nodes)
	case d.elsewhere:
		d.nodes([]api.NodeStatus{s.OfNode()})
	default:
		d.localNode(ctx, c, s)
	}
	d.cluster(s.Cluster, s.Missing)
	d.outages(s)
}

// outages reports the nodes whose workloads have no daemon, and the containers that cannot start.
func (d *doctor) outages(s api.Status) {
	remedy := "there: systemctl status bulkheadd; to allow all traffic meanwhile, here and there: "
	if d.kubernetes {
		remedy = "restart the daemon's pod there, or drain the node; see: kubectl get pod -A -o wide -l app.kubernetes.io/name=bulkhead; " +
			"to allow all traffic meanwhile: "
	}
	for _, n := range s.Down {
		do := remedy + command.AllModes("learn").String()
		if slices.ContainsFunc(s.Missing, func(m api.MissingNode) bool { return m.Node == n.Node && m.Forgotten }) {
			do = advice.ToReadmit + command.ReadmitNode(n.Node).String()
		}
		d.report(checkFail, "daemon", do, "%s", cli.DownText(n))
	}
	for _, text := range cli.FailingStartTexts(s.FailingStarts) {
		d.report(checkFail, "starts", "see the log of the daemon", "%s", text)
	}
}

// unreachable reports why the daemon's status is not available.
func (d *doctor) unreachable(err error) {
	var dial *api.DialError
	switch {
	case errors.As(err, &dial) && dial.Unsupported() != "":
		const remedy = "if the CNI plugin is already installed, let containers start without it: bulkhead-cni uninstall"
		d.report(checkFail, "kernel", remedy, "%s", dial.Unsupported())
	case api.HasCode(err, api.NotReady), api.HasCode(err, api.Denied), d.elsewhere, d.kubernetes:
		// The message includes the remedy.
		d.report(checkFail, "daemon", "", "%v", err)
	default:
		d.report(checkFail, "daemon", "systemctl status bulkheadd; journalctl -u bulkheadd -n 50", "%v", err)
	}
}

// localNode checks the daemon's own node. It finds the degraded workloads in the workload list instead of the status,
// because daemons of every version provide that list.
func (d *doctor) localNode(ctx context.Context, c *api.Client, s api.Status) {
	list, err := c.Workloads(ctx)
	list = slices.DeleteFunc(list, func(w api.Workload) bool { return !w.Local })
	total := len(list)
	for _, w := range s.Degraded { // only the status has the capabilities
		if i := slices.IndexFunc(list, func(l api.Workload) bool { return l.ID == w.ID }); i >= 0 {
			list[i].Capabilities = w.Capabilities
		}
	}
	healthy := func(w api.Workload) bool { return w.Error == "" && w.Guarded }
	s.Degraded = slices.DeleteFunc(list, healthy)
	d.node(s.OfNode())
	d.unguarded(s.Degraded)
	if err != nil {
		d.report(checkFail, "workloads", "", "%v", err)
	} else if len(s.Degraded) == 0 && !lacksRules(s.OfNode()) {
		d.healthyWorkloads(total)
	}
}

// node checks the status of one node.
func (d *doctor) node(s api.NodeStatus) {
	if s.Emergency != nil {
		// The text omits the author, which differs between nodes, so that the findings of all nodes can be merged.
		text := cli.EmergencyText(&api.Emergency{Exceptions: s.Emergency.Exceptions})
		d.report(checkWarn, "emergency", "when the cause is fixed: "+cli.LiftCommand, "%s", text)
	}
	warnings := d.kernel(s)
	d.workloads(s.Degraded)
	for _, u := range s.Unprotected {
		if !u.HostNetwork { // host-network pods cannot have rules
			d.report(checkFail, "containers", "bulkhead adopt", "%s/%s runs without rules: %s", u.Namespace, u.Name, u.Reason)
		}
	}
	for _, w := range warnings {
		if w.Text == s.Unchained {
			d.report(checkFail, "cni", "see bulkhead-cni status, or the log of the container install", "%s", w.Text)
		} else if w.Kind == api.WarningConfig {
			d.report(checkFail, "config", "fix the file, then: bulkheadd --check-config && systemctl restart bulkheadd", "%s", w.Text)
		} else if w.Kind != api.WarningInterface { // problems with interfaces are reported from s.Degraded instead
			d.report(checkWarn, "protection", "", "%s", w.Text)
		}
	}
	d.attachment(s)
	for _, e := range s.PolicyErrors {
		d.report(checkFail, "policies", "fix the policy; its last good version is active until then", "%s", e)
	}
	if k := s.Kubernetes; k != nil {
		if !k.Reached {
			d.report(checkFail, "kubernetes", "the active policies are unchanged; check that this node can reach the API server",
				"%s does not answer: %s", k.Server, k.Error)
		}
		for _, w := range k.Wrong {
			d.report(checkWarn, "kubernetes", "", "%s", w)
		}
	}
	d.otherEngines(s.OtherEngines)
	if s.ClockUnsynchronized {
		d.unsynchronizedClock()
	}
}

// attachment reports how new pods get their rules. If they get none, that is among the warnings.
func (d *doctor) attachment(s api.NodeStatus) {
	switch s.Attachment {
	case api.AttachmentChain:
		d.report(checkOK, "attachment", "", "chained: the runtime calls bulkhead-cni for each new pod")
	case api.AttachmentNRI:
		d.report(checkWarn, "attachment",
			"let bulkhead-cni stay in the chain (Cilium: cni.exclusive=false), or add bulkhead to required_plugins in the runtime's NRI settings; "+
				"first exempt the pods that must start without it, as the manual describes; doctor cannot see that setting",
			"NRI: new pods start open while the daemon is down; bulkhead-cni is not chained: %s", s.AttachmentReason)
	}
}

func (d *doctor) unsynchronizedClock() {
	d.report(checkWarn, "clock", "start an NTP client, such as systemd-timesyncd or chrony",
		"not synchronized: concurrent changes are ordered by their timestamps")
}

// kernel reports the result of the daemon's feature probes, and returns the warnings that have another cause.
func (d *doctor) kernel(s api.NodeStatus) (others []api.Warning) {
	for _, w := range apirow.WarningsOf(s) {
		if w.Kind == api.WarningKernel {
			d.report(checkWarn, "kernel", "", "%s", w.Text)
		} else {
			others = append(others, w)
		}
	}
	if len(others) == len(s.Warnings) { // no warning is about the kernel
		d.report(checkOK, "kernel", "", "%s has the features that Bulkhead needs", s.Kernel)
	}
	for _, note := range s.KernelNotes { // a workload that needs such a feature has a warning of its own
		d.report(checkOK, "kernel", "", "%s", note)
	}
	return others
}

func (d *doctor) workloads(degraded []api.Workload) {
	for _, w := range degraded {
		if w.Pending {
			d.pending = true
			d.report(checkFail, "workloads", "see the log of the daemon", "%s/%s has no rules yet", w.Namespace, w.Name)
		} else if w.Error != "" {
			d.report(checkFail, "workloads", "its previous rules stay active, and the daemon retries automatically",
				"%s/%s has rules that do not match policy: %s", w.Namespace, w.Name, w.Error)
		}
	}
}

// lacksRules reports whether a container of a node could have rules and has none.
func lacksRules(s api.NodeStatus) bool {
	return slices.ContainsFunc(s.Unprotected, func(u api.Unprotected) bool { return !u.HostNetwork })
}

func (d *doctor) healthyWorkloads(n int) {
	if n == 0 {
		d.report(checkOK, "workloads", "", "none yet")
	} else {
		d.report(checkOK, "workloads", "", "all have their rules: %d", n)
	}
}
