package changecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

// besidePolicies is the value of --with-evidence without a file name.
const besidePolicies = "beside"

// evidence generates tests from the edges that the policies were generated from, and returns the workloads that the
// tests refer to.
func (a *app) evidence(ctx context.Context, policies string) (tests, workloads []byte, err error) {
	g, err := a.Client().Graph(ctx)
	if err != nil {
		return nil, nil, err
	}
	list, err := a.Client().Workloads(ctx)
	if err != nil {
		return nil, nil, err
	}
	if workloads, err = json.MarshalIndent(stableFields(list), "", "  "); err != nil {
		return nil, nil, err
	}
	input, err := offline.Parse([]api.File{
		{Name: "generated policies", Data: policies},
		{Name: "workloads", Data: string(workloads)},
	})
	if err != nil {
		return nil, nil, err
	}
	set := input.Current()
	f, leftOut := suite.FromEvidence("evidence", seenBy(input, g.Edges), input.Cluster, set)
	comment := []string{
		"Generated from observed traffic: observed connections must be allowed, all others denied.",
		"Run these tests with: bulkhead policy test",
	}
	for _, line := range leftOut {
		comment = append(comment, "Left out: "+line)
	}
	return f.Marshal(comment), append(workloads, '\n'), nil
}

// stableFields returns the workloads without their volatile fields, so that the file changes only when the workloads do.
func stableFields(list []api.Workload) []api.Workload {
	out := make([]api.Workload, len(list))
	for i, w := range list {
		out[i] = api.Workload{
			ID: w.ID, Namespace: w.Namespace, Name: w.Name, Service: w.Service, Node: w.Node, Addrs: w.Addrs, Labels: w.Labels,
			NamespaceLabels: w.NamespaceLabels, Ports: w.Ports, HostNetwork: w.HostNetwork, Fronts: w.Fronts,
			ServiceAccount: w.ServiceAccount,
		}
	}
	return out
}

// seenBy lists the allowed edges that the policies were generated from. It omits edges with the node and for DNS, which
// need no policy, and edges of services that no longer have a workload.
func seenBy(input *offline.Input, edges []api.Edge) []suite.Seen {
	type pair struct{ client, server string }
	totals := map[pair]api.Edge{} // over all ports
	for _, e := range edges {
		p := pair{e.Client, e.Server}
		total := totals[p]
		total.Count += e.Count
		total.Clients = append(total.Clients, e.Clients...)
		earlier := !e.First.IsZero() && e.First.Before(total.First)
		if total.First.IsZero() || earlier {
			total.First = e.First
		}
		totals[p] = total
	}
	var out []suite.Seen
	for _, e := range edges {
		protocol, err := identity.ParseProtocol(e.Protocol)
		if err != nil || e.Count == 0 || e.Port == identity.DNSPort {
			continue
		}
		if isTestable(input, e.Client) && isTestable(input, e.Server) {
			reason := because(totals[pair{e.Client, e.Server}])
			out = append(out, suite.Seen{Client: e.Client, Server: e.Server, Protocol: protocol, Port: e.Port, Because: reason})
		}
	}
	return out
}

// because describes the observed traffic of an edge by its order of magnitude, so that more of the same traffic does
// not change the test file.
func because(e api.Edge) string {
	if e.First.IsZero() {
		return ""
	}
	magnitude := uint64(1)
	for e.Count/magnitude >= 10 {
		magnitude *= 10
	}
	text := fmt.Sprintf("seen %d+ times since %s", magnitude, e.First.UTC().Format(time.DateOnly))
	if len(e.Clients) > 0 {
		text += ", first by " + slices.Min(e.Clients)
	}
	return text
}

// isTestable reports whether a test can name an end of an edge.
func isTestable(input *offline.Input, end string) bool {
	if end == "node" || end == "dns" {
		return false
	}
	_, err := input.Cluster.Find(end, nil)
	return err == nil
}

// writeEvidence writes the tests and, for a directory, the inventory that they need.
func (a *app) writeEvidence(file, dir string, tests, workloads []byte) error {
	if file == besidePolicies {
		generated, renamed, err := folder.PrepareTests(dir)
		if err != nil {
			return fmt.Errorf("write evidence: %w", err)
		}
		for _, path := range renamed {
			fmt.Fprintf(a.Out, "renamed  %s to %s\n", path, filepath.Base(manifest.AsTestFile(path)))
		}
		file = generated
	}
	inventory := filepath.Join(filepath.Dir(file), "inventory.json")
	if filepath.Ext(file) == manifest.TestSuffix {
		inventory = manifest.AsTestFile(inventory)
	} else if within, err := filepath.Rel(dir, file); dir != "" && err == nil && filepath.IsLocal(within) {
		a.Warn("kubectl, Argo CD and Flux may take %s for a manifest; name it %s", file, manifest.AsTestFile(file))
	}

	if err := folder.WriteGenerated(a.Out, file, filepath.Base(file), nil, tests); err != nil {
		return err
	}
	// The inventory is a snapshot of the running workloads, which is never edited by hand.
	word := "wrote"
	switch old, err := folder.ReadIfExists(inventory); {
	case err != nil:
		return fmt.Errorf("write evidence: %w", err)
	case old != nil && bytes.Equal(old, workloads):
		word = "unchanged"
	case old != nil:
		word = "changed"
	}
	if word != "unchanged" {
		if err := folder.WriteFile(inventory, workloads); err != nil {
			return err
		}
	}
	fmt.Fprintf(a.Out, "%s  %s\n", word, inventory)
	return nil
}
