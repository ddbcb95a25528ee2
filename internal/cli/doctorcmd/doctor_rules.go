package doctorcmd

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// rules reports the result of comparing the kernels' rules with the desired ones.
func (d *doctor) rules(problems []api.RuleProblem, coverage api.Coverage, err error) {
	if err != nil && !api.HasCode(err, api.NotFound) { // a daemon of an earlier release lacks the check
		d.report(checkWarn, "rules", "", "not compared with the kernel: %v", err)
	}
	for _, m := range coverage.Missing {
		if !slices.ContainsFunc(d.missing, func(reported api.MissingNode) bool { return reported.Node == m.Node }) {
			d.report(checkWarn, "rules", "", "not compared with the kernel of %s: %s", m.Node, m.Reason)
		}
	}

	var unread []api.RuleProblem
	for _, p := range problems {
		if !p.Differs {
			unread = append(unread, p)
			continue
		}
		d.report(checkFail, "rules", "the daemon repairs them now; find the program that changes nftables on that node",
			"%s on %s: its rules in the kernel differ from policy (%s)", p.Workload, p.Node, p.Reason)
	}
	if len(unread) > 0 {
		d.report(checkWarn, "rules", "", "workloads not compared with the kernel: %d, such as %s on %s: %s",
			len(unread), unread[0].Workload, unread[0].Node, unread[0].Reason)
	}
}
