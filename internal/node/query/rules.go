package query

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Rules returns the rules of a workload in nft syntax, with the owners of addresses in comments.
func (q *Service) Rules(_ context.Context, name string, guard bool) (string, error) {
	w := q.dataplane.Find(name)
	if w == nil {
		return "", api.Errorf(api.NotFound, "workload %q: no workload with that ID or namespace/name runs on this node%s", name, q.runsAs(name))
	}
	held := w.Active()
	if !held.Valid {
		return "", api.Errorf(api.NotReady, "workload %s: its rules are not active yet", w)
	}
	rs := firewall.Loadable(firewall.Compile(held.Spec))
	view := q.index.View()
	var b strings.Builder
	for _, t := range rs.Tables {
		if t.Place == firewall.AtNode && !guard {
			continue
		}
		if t.Place == firewall.AtNode {
			b.WriteString("\n# in the node's namespace\n")
		}
		for line := range strings.Lines(t.String()) {
			b.WriteString(nameLine(view, line))
		}
	}
	return b.String(), nil
}

// runsAs lists the local workloads of a service, for an error message.
func (q *Service) runsAs(service string) string {
	view := q.index.View()
	var names []string
	for _, w := range q.dataplane.Workloads() {
		if me := view.Workload(w.ID()); me != nil && me.Service.String() == service {
			names = append(names, w.String())
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "; of that service: " + strings.Join(names, ", ")
}

// nameLine adds a comment to a line of a set's elements: whose address it is.
func nameLine(view *identity.View, line string) string {
	text := strings.TrimPrefix(strings.TrimSpace(line), "elements = { ")
	first, _, _ := strings.Cut(text, " ")
	first = strings.Trim(first, ",")
	addr, err := netip.ParseAddr(first)
	if err != nil {
		return line
	}
	p := view.Peer(addr)
	name := p.String()
	switch p.Kind {
	case identity.World:
		return line
	case identity.Pod:
		name = p.Workload.Namespace + "/" + p.Workload.Name
	case identity.VIP:
		name = "Service " + p.Network
	}
	return strings.TrimSuffix(line, "\n") + " # " + name + "\n"
}
