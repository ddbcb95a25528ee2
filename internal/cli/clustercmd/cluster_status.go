package clustercmd

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

func (a *app) clusterStatus() *cobra.Command {
	return a.Listing(&cobra.Command{
		Use:   "status",
		Short: "Show members, sync status, propagation times and keys",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := a.Client().ClusterStatus(cmd.Context())
			if err != nil {
				return err
			}
			return cli.PrintList(a.Env, s, s.Members, cli.MemberName, func() { a.printCluster(s) })
		},
	})
}

func (a *app) printCluster(s api.ClusterStatus) {
	states := map[string]int{}
	for _, m := range s.Members {
		states[m.State]++
	}
	var parts []string
	for _, state := range []string{"alive", "dead", "left"} {
		if states[state] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", states[state], state))
		}
	}
	key := "unencrypted"
	if s.Encrypted != "" {
		key = "encrypted with key " + s.Encrypted
	}
	fmt.Fprintf(a.Out, "cluster    %s, %s, %s\n", s.Name, strings.Join(parts, ", "), key)
	fmt.Fprintf(a.Out, "this node  %s, signs with %s, state %.8s\n", s.Node, s.Fingerprint, s.Registers)
	if v := s.Convergence; v != nil {
		a.Stdout().Item("changes    ", "active on other nodes after %s (p50), %s (p99), %d acknowledgements missed",
			cli.Millis(v.P50), cli.Millis(v.P99), v.Missed)
	}
	if n := s.Counters; n.Starts > 0 {
		text := fmt.Sprintf("%s, %d before all peer nodes had received them",
			cli.Plural(int(n.Starts), "workload", "workloads"), n.Unheard)
		if v := s.StartWait; v != nil {
			text += fmt.Sprintf("; the others after %s (p50), %s (p99)", cli.Millis(v.P50), cli.Millis(v.P99))
		}
		fmt.Fprintf(a.Out, "starts     %s\n", text)
	}
	if n := s.Counters; n.Refused+n.Overflow+n.Unsent > 0 {
		a.Stdout().Item("messages   ", "%d refused, %d over the limit, %d responses not delivered", n.Refused, n.Overflow, n.Unsent)
	}
	for _, text := range s.Refused {
		fmt.Fprintf(a.Out, "refused    %s\n", text)
	}
	a.printMembers(s)
}

func (a *app) printMembers(s api.ClusterStatus) {
	var rows [][]string
	for _, m := range s.Members {
		since := cli.Age(m.Since)
		if m.State == "dead" && m.Address == "" { // it was dead already when the answering daemon started
			since = ">" + since
		}
		rows = append(rows, []string{
			m.Node, m.State, since, cmp.Or(m.Address, "-"), cli.Age(m.Heard),
			strconv.Itoa(m.Workloads), lag(&m, s.Node), m.Fingerprint, m.Program,
		})
	}
	a.Table("NODE STATE SINCE ADDRESS HEARD WORKLOADS LAG KEY VERSION", rows)
}

// lag describes how far a member is behind this node, and how far this node is behind it.
func lag(m *api.ClusterMember, self string) string {
	switch {
	case m.Error != "":
		return m.Error
	case m.Node == self, m.State != "alive":
		return ""
	}
	var parts []string
	if !m.Agrees {
		parts = append(parts, "policies differ")
	}
	if m.Behind > 0 {
		parts = append(parts, fmt.Sprintf("%d behind", m.Behind))
	}
	if m.Ahead > 0 {
		parts = append(parts, fmt.Sprintf("%d ahead", m.Ahead))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}
