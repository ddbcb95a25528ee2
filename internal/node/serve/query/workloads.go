package query

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/published"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Workloads lists all known workloads, with their protection and the active rules of local ones.
func (q *Service) Workloads(ctx context.Context) ([]api.Workload, error) {
	table, _ := q.Protection.All(ctx)
	snap := table.State.Policies
	view := table.State.View
	services := map[string][]identity.KubeService{}
	for _, s := range view.Services {
		services[s.Namespace] = append(services[s.Namespace], s)
	}
	describeEngine := q.Attach.Describer(ctx)
	out := make([]api.Workload, 0, len(view.Workloads))
	for _, w := range view.Workloads {
		row := api.Workload{
			ID:              w.ID,
			Namespace:       w.Namespace,
			Name:            w.Name,
			Service:         w.Service.String(),
			Node:            w.Node,
			Local:           w.Local,
			Protection:      table.Of(w),
			Mode:            table.DesiredMode(w).String(),
			Labels:          w.Labels,
			Since:           w.Since,
			Addrs:           []string{},
			Isolated:        []string{},
			NamespaceLabels: w.NamespaceLabels,
			HostNetwork:     w.HostNetwork,
			ProbePorts:      w.ProbePorts,
			Operated:        w.Operated,
			ServiceAccount:  w.ServiceAccount.String(),
		}
		row.ServiceDisplayName = apirow.IfOther(directory.DisplayName(view, w.Service), row.Service)
		if isIdlePod(w) {
			row.Protection = api.Protection{}
		}
		for _, p := range w.Ports {
			row.Ports = append(row.Ports, portText(p.Name, p.Protocol, p.Port))
		}
		for _, p := range published.Ports(w, services[w.Namespace]) {
			row.Published = append(row.Published, portText("", p.Protocol, p.Port))
		}
		for _, s := range services[w.Namespace] {
			if s.Selects(w) {
				row.Fronts = append(row.Fronts, frontRow(&s))
			}
		}
		for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
			if len(snap.Set.Selecting(w, dir)) > 0 {
				row.Isolated = append(row.Isolated, dir.String())
			}
		}
		for _, a := range w.Addrs {
			row.Addrs = append(row.Addrs, a.String())
		}
		if local := q.Dataplane.Lookup(w.ID); local != nil {
			local.Describe(&row)
			describeEngine(&row)
			row.Start = q.Cluster.StartOf(w.ID)
		}
		out = append(out, row)
	}
	slices.SortStableFunc(out, func(a, b api.Workload) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return out, nil
}

// isIdlePod reports whether a workload is a pod that has completed or not started. No rules protect it, and none are missing.
func isIdlePod(w *identity.Workload) bool {
	return w.Source == identity.SourceKube && !w.IsRunning() && !w.HostNetwork
}

// frontRow converts a Kubernetes Service for the API.
func frontRow(s *identity.KubeService) api.Front {
	out := api.Front{Name: s.Name, Selector: s.Selector, Addrs: []string{}, Ports: []string{}}
	for _, a := range s.Addrs {
		out.Addrs = append(out.Addrs, a.String())
	}
	for _, p := range s.Ports {
		target := p.TargetName
		if target == "" {
			target = strconv.Itoa(int(cmp.Or(p.Target, p.Port)))
		}
		out.Ports = append(out.Ports, portText(p.Name, cmp.Or(p.Protocol, identity.TCP), p.Port)+" to "+target)
	}
	return out
}

// portText formats a port as "http=TCP/80", or "TCP/80" if it has no name.
func portText(name string, protocol identity.Protocol, port uint16) string {
	return strings.TrimPrefix(fmt.Sprintf("%s=%s/%d", name, protocol, port), "=")
}
