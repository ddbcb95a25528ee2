package policycmd

import (
	"context"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
)

// liveGaps returns the gaps that a deployment tool would leave if it applied some policy files to the cluster. If only is
// set, they replace all others. A host applies a change as a whole.
func (a *app) liveGaps(ctx context.Context, files []api.File, only bool) (gaps []syncorder.Gap) {
	if a.Kube == nil {
		return nil
	}
	var world *release.World
	manifests, err := a.parseRelease(ctx, files, nil)
	if err == nil {
		world, err = release.PoliciesOfDaemon(ctx, a.RawClient())
	}
	if err == nil {
		gaps, err = manifests.Gaps(world, only)
	}
	if err != nil { // the preview is still valid
		a.Warn("the order in which Argo CD, Flux and Helm write the policies was not checked: %v", err)
	}
	return gaps
}

// isKubernetes reports whether some files describe a cluster.
func (a *app) isKubernetes(in *offline.Input) bool { return a.Kube != nil || !in.OfHosts }

func (a *app) printOrder(gaps []syncorder.Gap) {
	for _, g := range gaps {
		a.Stdout().Warning("order  ", "%s: %s", g.Policy, g.Reason)
	}
}
