package doctorcmd

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// nodes checks each node. A finding appears once, with the names of its nodes unless it applies to all.
func (d *doctor) nodes(nodes []api.NodeStatus) {
	type key struct{ state, check, text, do string }
	index := map[key]int{}
	first := len(d.findings)
	total := 0
	var degraded []api.Workload
	for _, s := range nodes {
		degraded = append(degraded, s.Degraded...)
		var single doctor
		single.node(s)
		d.pending = d.pending || single.pending
		total += s.Workloads
		for _, f := range single.findings {
			k := key{f.State, f.Check, f.Text, f.Do}
			if _, known := index[k]; !known {
				index[k] = len(d.findings)
				d.findings = append(d.findings, f)
			}
			merged := &d.findings[index[k]]
			merged.Nodes = slices.Compact(append(merged.Nodes, s.Node))
		}
	}
	for i := first; i < len(d.findings); i++ {
		if f := &d.findings[i]; len(f.Nodes) < len(nodes) {
			f.Text = cli.NodeNames(f.Nodes) + ": " + f.Text
		}
	}
	d.unguarded(degraded)
	if len(degraded) == 0 && !slices.ContainsFunc(nodes, lacksRules) {
		d.healthyWorkloads(total)
	}
}

func (d *doctor) cluster(m *api.Members, missing []api.MissingNode) {
	remedy := "bulkhead cluster status; if they will not return, see: " + command.ForgetNodeHelp().String()
	if d.kubernetes {
		remedy = "bulkhead cluster status; a node is missing until its daemon answers, or Kubernetes no longer has it"
	}
	for _, line := range cli.MissingLines(missing) {
		d.report(checkWarn, "cluster", remedy, "not checked: no answer from %s", line)
	}
	switch {
	case m == nil: // the daemon is not in a cluster
	case len(missing) > 0: // reported above
	case len(m.Dead) > 0:
		d.report(checkWarn, "cluster", remedy, "%s: no answer from %s", m.Name, cli.NodeNames(m.Dead))
	default:
		d.report(checkOK, "cluster", "", "%s: %s alive", m.Name, cli.Plural(m.Alive, "node", "nodes"))
	}
}
