package nodecmd

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// policyResources are the API resources that count as policies.
var policyResources = []string{
	"networkpolicies", "clusternetworkpolicies", "adminnetworkpolicies", "baselineadminnetworkpolicies", "policies", "globalpolicies",
}

// printKubernetes prints the problems with the API server. A working connection belongs to the totals.
func printKubernetes(v, totals cli.View, k *api.Kubernetes) {
	if k == nil {
		return
	}
	state := fmt.Sprintf("reached for %s", cli.Age(k.Since))
	if !k.Reached {
		state = fmt.Sprintf("not reached for %s (%s); using the last known state", cli.Age(k.Since), k.Error)
	} else if !k.Synced {
		state += ", initial sync not complete"
	}
	policies := 0
	for _, resource := range policyResources {
		policies += k.Objects[resource]
	}

	connection := v
	if k.Reached && k.Synced {
		connection = totals
	}
	connection.Item("kubernetes ", "%s %s: %s, %s, %s, %s, %s", k.Server, state,
		cli.Plural(k.Objects["pods"], "pod", "pods"),
		cli.Plural(k.Objects["namespaces"], "namespace", "namespaces"),
		cli.Plural(k.Objects["nodes"], "node", "nodes"),
		cli.Plural(k.Objects["services"], "Service", "Services"),
		cli.Plural(policies, "policy", "policies"))
	if k.Lag > 0 {
		totals.Line("           the latest policy was active after %.0f ms", k.Lag*1000)
	}
	for _, m := range k.Missing {
		v.Warning("warning    ", "Kubernetes API: %s", v.Invoked(m))
	}
	for _, w := range k.Wrong {
		v.Warning("refused    ", "%s", terminal.Message(v.Invoked(w)))
	}
}
