package nodecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) adopt() *cobra.Command {
	var r api.AdoptRequest
	var yes bool
	cmd := a.Listing(&cobra.Command{
		Use:   "adopt [CONTAINER...]",
		Short: "List unprotected containers, or protect them without a restart",
		Long: `List unprotected containers, or protect them without a restart.

Without arguments, nothing is changed. The list shows why each container has no rules and which of its
open connections policy would close. Containers whose connections are all allowed are adopted
automatically within seconds. Containers on the host network cannot be protected.

CONTAINER is [NAMESPACE/]NAME or a container ID prefix. The command covers all nodes, and exits with 3 if it
could not adopt the containers of one that did not answer.`,
		Example: `  bulkhead adopt
  bulkhead adopt shop/db-0
  bulkhead adopt --all`,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Containers = args
			if r.All && len(args) > 0 {
				return cli.Usage(cmd, "--all cannot be combined with container names")
			}
			adopts := r.All || len(args) > 0
			if adopts && a.Watch {
				return cli.Usage(cmd, "--watch only applies to listing; omit it to adopt containers")
			}
			unprotected, coverage, err := cli.Gather(cmd.Context(), a.Env, a.Client().Unprotected)
			if err != nil {
				return err
			}
			a.WarnMissing(coverage)
			if !adopts {
				return cli.PrintList(a.Env, unprotected, unprotected, containerName, func() { a.listUnprotected(unprotected, coverage) })
			}
			for i, name := range args { // status prints the name of a container without its namespace
				if stored := a.Qualified(name); slices.ContainsFunc(unprotected, func(u api.Unprotected) bool { return containerName(u) == stored }) {
					r.Containers[i] = stored
				}
			}
			if closed := closedBy(unprotected, r); len(closed) > 0 && !yes {
				if err := a.confirmClosing(closed); err != nil {
					return err
				}
			}
			return a.adoptContainers(cmd.Context(), r, unprotected)
		},
	})
	cmd.Flags().BoolVar(&r.All, "all", false, "adopt all containers that can be protected")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not prompt before closing connections")
	return a.NodeFlag(cmd)
}

func containerName(u api.Unprotected) string { return u.Namespace + "/" + u.Name }

func (a *app) confirmClosing(connections []string) error {
	number := cli.Plural(len(connections), "open connection", "open connections")
	return a.Confirm(fmt.Sprintf("This closes %s that policy denies: %s", number, strings.Join(connections, ", ")))
}

// adoptContainers sends a request to its nodes. unprotected is their list of containers.
func (a *app) adoptContainers(ctx context.Context, r api.AdoptRequest, unprotected []api.Unprotected) error {
	requests := map[string]api.AdoptRequest{cmp.Or(a.Node, api.AllNodes): r}
	if !r.All {
		var err error
		if requests, err = a.requestsByNode(r.Containers, unprotected); err != nil {
			return err
		}
	}

	results := []api.Unprotected{}
	var missed []string
	for _, node := range slices.Sorted(maps.Keys(requests)) {
		scoped := ctx
		if node != "" {
			scoped = api.WithScope(ctx, api.Scope{Node: node, Report: func(c api.Coverage) { missed = append(missed, c.Gaps()...) }})
		}
		rows, err := a.Client().Adopt(scoped, requests[node])
		if err != nil {
			if a.PrintsText() {
				a.printAdopted(results)
			}
			return err
		}
		results = append(results, rows...)
	}

	if err := a.Print(results, func() { a.printAdopted(results) }); err != nil {
		return err
	}
	if len(missed) > 0 {
		return cli.Refused("containers on %s may still have no rules, because there was no answer; see: bulkhead adopt", cli.NodeNames(missed))
	}
	failed := slices.ContainsFunc(results, func(u api.Unprotected) bool { return u.Error != "" })
	return cli.ExitIf(failed && a.PrintsText(), cli.ExitError)
}

// requestsByNode assigns each name to the node of its container. The key is empty for the daemon's own node.
func (a *app) requestsByNode(names []string, unprotected []api.Unprotected) (map[string]api.AdoptRequest, error) {
	requests := map[string]api.AdoptRequest{}
	for _, name := range names {
		var nodes []string
		for _, u := range unprotected {
			if hasName(u, name) {
				nodes = append(nodes, u.Node)
			}
		}
		switch nodes = slices.Compact(nodes); len(nodes) {
		case 0: // the daemon explains why, and nothing else is adopted
			return map[string]api.AdoptRequest{a.Node: {Containers: []string{name}}}, nil
		case 1:
			requests[nodes[0]] = api.AdoptRequest{Containers: append(requests[nodes[0]].Containers, name)}
		default:
			return nil, fmt.Errorf("%s: runs on %s; choose one with --node", name, cli.NodeNames(nodes))
		}
	}
	return requests, nil
}

func hasName(u api.Unprotected, name string) bool {
	return name == containerName(u) || strings.HasPrefix(u.ID, name)
}

// closedBy lists the connections that an adoption would close.
func closedBy(unprotected []api.Unprotected, r api.AdoptRequest) (ends []string) {
	for _, u := range unprotected {
		if r.All || slices.ContainsFunc(r.Containers, func(name string) bool { return hasName(u, name) }) {
			ends = append(ends, u.Ends...)
		}
	}
	return ends
}

func (a *app) listUnprotected(unprotected []api.Unprotected, coverage api.Coverage) {
	if len(unprotected) == 0 {
		where := cmp.Or(a.Node, "this node")
		if coverage.Answered > 1 {
			where = cli.Plural(coverage.Answered, "node", "nodes")
		}
		fmt.Fprintf(a.Out, "all containers on %s have rules\n", where)
		return
	}
	var rows [][]string
	for _, u := range unprotected {
		ends := fmt.Sprintf("%d of %d", len(u.Ends), u.Open)
		if len(u.Ends) > 0 {
			ends += ": " + strings.Join(u.Ends, ", ")
		}
		if u.HostNetwork {
			ends = ""
		}
		reason := u.Reason
		if u.Waits != "" {
			reason += "; " + u.Waits
		}
		if u.Node != "" {
			reason = "on " + u.Node + ": " + reason
		}
		rows = append(rows, []string{containerName(u), u.Service, u.Mode, cli.Age(u.Since), ends, reason})
	}
	a.Table("CONTAINER SERVICE MODE AGE WOULD-END WHY", rows)
}

func (a *app) printAdopted(done []api.Unprotected) {
	for _, u := range done {
		if u.Error != "" {
			fmt.Fprintf(a.Out, "%s/%s: not adopted: %s; or restart it: %s\n", u.Namespace, u.Name, u.Error, u.Restart)
			continue
		}
		fmt.Fprintf(a.Out, "%s/%s: its rules are active (%s, mode %s)\n", u.Namespace, u.Name, u.Service, u.Mode)
	}
}

// maxNamed limits the containers that status names; `bulkhead adopt` lists all.
const maxNamed = 5
