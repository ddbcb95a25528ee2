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
func (a *app) lint(ctx context.Context, f *lintFlags) (found []lint.Finding, policies int, err error) {
	o := lint.Options{Now: time.Now(), Idle: f.idle}
	var active []api.Policy
	if f.used {
		var coverage api.Coverage
		if active, coverage, err = cli.Gather(ctx, a.Env, a.Client().Policies); err != nil {
			return nil, 0, err
		}
		a.WarnMissing(coverage)
		if len(coverage.Gaps()) == 0 {
			o.Used = usedRules(active, a.Node)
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

func (a *app) lintFiles(f *lintFlags, o lint.Options) (found []lint.Finding, policies int, err error) {
	files, readErr := a.ReadFiles(f.paths)
	off, parseErr := a.parseRepository(f.paths, files)
	found, err = syntaxFindings(readErr)
	more, otherErr := syntaxFindings(parseErr)
	found = append(found, more...)
	if err = errors.Join(err, otherErr); err != nil {
		err = cli.BadInput(err)
	}
	if off == nil {
		return found, 0, err
	}
	a.ReportSkipped(off.Inventory)
	if err == nil && len(found) == 0 {
		err = needPolicies(off, f.paths)
	}
	if f.flows != "" && err == nil {
		o.Recorded, err = a.recordedConnections(off.Cluster, f.flows)
	}
	view := off.Cluster.View()
	if len(view.Workloads) == 0 {
		view = nil
	}
	o.Partial = off.Partial
	o.Unread = off.Unread()
	found = slices.Concat(found, off.Duplicates, lint.Check(off.Set, view, o))
	if off.Foreign() > 0 {
		for _, r := range convertForeign(files, migrate.Options{}) {
			found = append(found, lint.Foreign(r.Key(), r.Source))
		}
	}
	return found, off.Set.Len() + len(off.Set.Shadows()), err
}

// syntaxFindings converts errors in the content of files to findings, and returns the other errors.
func syntaxFindings(err error) ([]lint.Finding, error) {
	var found []lint.Finding
	var rest []error
	for _, err := range offline.Errors(err) {
		var at *manifest.FileError
		switch {
		case errors.As(err, &at):
			found = append(found, lint.Syntax(at.File, err))
		case len(found) > 0: // such as "and 5 more errors"
			found = append(found, lint.Syntax(found[len(found)-1].File, err))
		default:
			rest = append(rest, err)
		}
	}
	return found, errors.Join(rest...)
}

// recordedConnections returns a connection from one client to each server of every edge that passed.
func (a *app) recordedConnections(c *suite.Cluster, file string) ([]policy.Connection, error) {
	view := c.View()
	if len(view.Workloads) == 0 {
		return nil, cli.BadInput(errors.New("--flows needs an inventory with pods, nodes, Services and endpoints; add it with -f"))
	}
	recording, err := a.readRecording(file)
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
