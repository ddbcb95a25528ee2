package policycmd

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

const (
	// maxRows limits the changes in text output.
	maxRows = 500
	// If a client or server has the same change with at least minGroupSize peers, those changes share a line. The line
	// names at most maxGroupNames of the peers.
	minGroupSize  = 4
	maxGroupNames = 12
)

func (a *app) printReach(d reachDiff) {
	allowed := 0
	for _, c := range d.Changes {
		if c.Verdict == "allow" {
			allowed++
		}
	}
	rows := groupChanges(d.Changes)
	for _, c := range rows[:min(len(rows), maxRows)] {
		label := "- deny   "
		if c.Verdict == "allow" {
			label = "+ allow  "
		}
		what := c.What
		if c.Family != "" {
			what += " (" + c.Family + ")"
		}
		if c.Pairs < c.Of {
			what += fmt.Sprintf(" (%d of %d", c.Pairs, c.Of)
			if len(c.Example) > 0 {
				what += fmt.Sprintf(", such as %s → %s", c.Example[0], c.Example[1])
			}
			what += ")"
		}
		a.Stdout().Toned(cli.ToneOf(c.Verdict), label, "%s → %s  %s: %s", c.Client, c.Server, what, c.Reason)
	}
	if len(rows) > maxRows {
		fmt.Fprintf(a.Out, "and %d more; use -o json to list all\n", len(rows)-maxRows)
	}
	a.printOrder(d.Gaps)
	fmt.Fprintf(a.Out, "%d newly denied, %d newly allowed\n", len(d.Changes)-allowed, allowed)
}

// groupChanges merges equal changes of one server or one client into one line, because isolating a service changes its
// connectivity with every other.
func groupChanges(all []reachChange) (out []reachChange) {
	type key struct{ verdict, ports, family, client, server string }
	// split returns the key of a change's group, and a pointer to the field that names the peer. Changes are grouped by
	// the end whose policy decides, so the peer is the other end.
	split := func(c *reachChange) (key, *string) {
		if c.Side == policy.Egress.String() {
			return key{c.Verdict, c.What, c.Family, c.Client, ""}, &c.Server
		}
		return key{c.Verdict, c.What, c.Family, "", c.Server}, &c.Client
	}
	peers := map[key][]string{}
	merged := map[key]bool{}
	for _, c := range all {
		if c.Pairs == c.Of { // only a change of all pairs of workloads is merged
			k, peer := split(&c)
			peers[k] = append(peers[k], *peer)
		}
	}
	for _, c := range all {
		switch k, peer := split(&c); {
		case c.Pairs < c.Of || len(peers[k]) < minGroupSize:
			out = append(out, c)
		case !merged[k]: // the first change stands for the group, and the others are dropped
			*peer = count.List(peers[k], maxGroupNames)
			merged[k] = true
			out = append(out, c)
		}
	}
	return out
}
