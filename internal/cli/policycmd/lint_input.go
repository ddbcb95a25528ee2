package policycmd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/flowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/migrate"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

// lint checks the files, or without files the daemon's policies. It can return both findings and an error.
func (a *app) lint(ctx context.Context, f *lintFlags) (findings []lint.Finding, policies int, err error) {
	o := lint.Options{Now: time.Now(), Idle: f.idle}
	var active []api.Policy
	if f.used {
		var coverage api.Coverage
		if active, coverage, err = cli.Gather(ctx, a.Env, a.Client().Policies); err != nil {
			return nil, 0, err
		}
		a.WarnMissing(coverage)
		if len(coverage.Gaps()) == 0 {
			if o.Used, err = a.usage(ctx, active, f.idle); err != nil {
				return nil, 0, err
			}
		}
		defer func() { err = errors.Join(err, uncounted(active, coverage)) }()
	}
	if len(f.paths) > 0 || f.flows != "" {
		return a.lintFiles(f, o)
	}
	set, err := cli.ActivePolicies(active)
	if err != nil {
		return nil, 0, err
	}
	return lint.Check(set, nil, o), set.Len(), nil
}

func (a *app) lintFiles(f *lintFlags, o lint.Options) (findings []lint.Finding, policies int, err error) {
	flows, err := a.readFlows(f.flows)
	if err != nil {
		return nil, 0, err
	}
	files, readErr := a.ReadFiles(f.paths)
	input, parseErr := a.parseRepository(f.paths, files)
	readFindings, readErr := syntaxFindings(readErr)
	parseFindings, parseErr := syntaxFindings(parseErr)
	findings = append(readFindings, parseFindings...)
	err = errors.Join(readErr, parseErr)
	if err != nil {
		err = cli.BadInput(err)
	}
	if input == nil {
		return findings, 0, err
	}
	a.ReportSkipped(input.Inventory)
	if err == nil && len(findings) == 0 {
		err = needPolicies(input, f.paths)
	}
	if f.flows != "" && err == nil {
		o.Recorded, err = recordedConnections(input.Cluster, f.flows, flows)
	}
	view := input.Cluster.View()
	if len(view.Workloads) == 0 {
		view = nil // skips the checks that need an inventory
	}
	o.Partial = input.Partial
	o.Unread = input.Unread()
	findings = slices.Concat(findings, input.Duplicates, lint.Check(input.Set, view, o))
	if input.Foreign() > 0 {
		for _, r := range convertForeign(files, migrate.Options{}) {
			findings = append(findings, lint.Foreign(r.Key(), r.Source))
		}
	}
	return findings, input.Set.Len() + len(input.Set.Shadows()), err
}

// syntaxFindings converts errors in the content of files to findings, and returns the other errors.
func syntaxFindings(err error) ([]lint.Finding, error) {
	var findings []lint.Finding
	var others []error
	for _, err := range offline.Errors(err) {
		var at *manifest.FileError
		switch {
		case errors.As(err, &at):
			findings = append(findings, lint.Syntax(at.File, err))
		case len(findings) > 0: // an error without a position, such as "and 5 more errors", belongs to the previous file
			findings = append(findings, lint.Syntax(findings[len(findings)-1].File, err))
		default:
			others = append(others, err)
		}
	}
	return findings, errors.Join(others...)
}

// recordedConnections returns a connection from one client to each server of every edge that passed.
func recordedConnections(c *suite.Cluster, file string, flows []byte) ([]policy.Connection, error) {
	view := c.View()
	if len(view.Workloads) == 0 {
		return nil, cli.BadInput(errors.New("--flows needs an inventory with pods, nodes, Services and endpoints; add it with -f"))
	}
	recording, err := parseRecording(file, flows)
	if err != nil {
		return nil, err
	}
	var out []policy.Connection
	for _, recorded := range recording.Edges {
		e := flowfile.Resolve(c, &recorded)
		if e.Count == 0 || len(e.Clients) == 0 || e.Server == suite.NameNode {
			continue
		}
		add := func(server identity.Peer, port uint16) {
			out = append(out, policy.Connection{Client: e.Clients[0], Server: server, Protocol: e.Protocol, Port: port, Names: e.Names})
		}
		for _, server := range e.Servers {
			add(server, e.Port)
		}
		for _, vip := range recorded.VIPs.Items {
			for _, b := range view.Backends(vip.What.Key) {
				add(view.Peer(b.Workload.Addrs[0]), b.Port)
			}
		}
	}
	return out, nil
}
