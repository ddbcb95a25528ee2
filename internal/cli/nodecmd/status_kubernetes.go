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

// printKubernetes prints the problems with the API server, and with details the state of the connection.
func (a *app) printKubernetes(k *api.Kubernetes, details bool) {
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
	if details || !k.Reached || !k.Synced {
		a.Stdout().Item("kubernetes ", "%s %s: %s, %s, %s, %s, %s", k.Server, state,
			cli.Plural(k.Objects["pods"], "pod", "pods"),
			cli.Plural(k.Objects["namespaces"], "namespace", "namespaces"),
			cli.Plural(k.Objects["nodes"], "node", "nodes"),
			cli.Plural(k.Objects["services"], "Service", "Services"),
			cli.Plural(policies, "policy", "policies"))
	}
	if details && k.Lag > 0 {
		fmt.Fprintf(a.Out, "           the latest policy was active after %.0f ms\n", k.Lag*1000)
	}
	for _, m := range k.Missing {
		a.Stdout().Warning("warning    ", "Kubernetes API: %s", m)
	}
	for _, w := range k.Wrong {
		a.Stdout().Warning("refused    ", "%s", terminal.Message(w))
	}
}
