package nodecmd

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// printKubernetes prints the state of the connection to the API server.
func (a *app) printKubernetes(k *api.Kubernetes) {
	if k == nil {
		return
	}
	state := fmt.Sprintf("reached for %s", cli.Age(k.Since))
	if !k.Reached {
		state = fmt.Sprintf("not reached for %s (%s); using the last known state", cli.Age(k.Since), k.Error)
	} else if !k.Synced {
		state += ", initial sync not complete"
	}
	o := k.Objects
	fmt.Fprintf(a.Out, "kubernetes %s %s: %s, %s, %s, %s, %s\n", k.Server, state, cli.Plural(o["pods"], "pod", "pods"),
		cli.Plural(o["namespaces"], "namespace", "namespaces"), cli.Plural(o["nodes"], "node", "nodes"), cli.Plural(o["services"], "Service", "Services"),
		cli.Plural(o["networkpolicies"]+o["clusternetworkpolicies"]+o["adminnetworkpolicies"]+o["baselineadminnetworkpolicies"]+o["policies"]+o["globalpolicies"], "policy", "policies"))
	if k.Lag > 0 {
		fmt.Fprintf(a.Out, "           the latest policy was active after %.0f ms\n", k.Lag*1000)
	}
	for _, m := range k.Missing {
		fmt.Fprintf(a.Out, "warning    Kubernetes API: %s\n", m)
	}
	for _, w := range k.Wrong {
		fmt.Fprintf(a.Out, "refused    %s\n", w)
	}
}
