package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// place adds a pod of shop to the API server.
func (p *pool) place(app string, on *machine) { p.placeReplica(app, app, on) }

func (p *pool) placeReplica(name, app string, on *machine) {
	p.put(live.Pods, fmt.Sprintf(`{"metadata": {"name": %q, "namespace": "shop", "labels": {"app": %q}}, "spec": {"nodeName": %q},
		"status": {"phase": "Running", "podIP": "203.0.113.%d"}}`, name, app, on.name, len(p.objects)))
}

func enforcing(services ...string) api.ApplyRequest {
	return api.ApplyRequest{Mode: "enforce", Services: services}
}

func applying(app, spec string) api.ApplyRequest {
	text := fmt.Sprintf("{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: shop}, "+
		"spec: {podSelector: {matchLabels: {app: %[1]s}}, %s}}", app, spec)
	return api.ApplyRequest{Files: []api.File{{Name: app + ".yaml", Data: text}}}
}

func (p *pool) preview(ctx context.Context, r api.ApplyRequest) api.Preview {
	p.t.Helper()
	preview, err := p.stable[0].Query.Preview(ctx, r)
	if err != nil {
		p.t.Fatal(err)
	}
	return preview
}

func (p *pool) apply(r api.ApplyRequest) {
	p.t.Helper()
	if _, err := p.stable[0].Query.Apply(p.t.Context(), r); err != nil {
		p.t.Fatal(err)
	}
	time.Sleep(2 * time.Second)
}

// expectIncomplete checks for which services the preview of a request lacks calls. The empty name stands for all.
func (p *pool) expectIncomplete(r api.ApplyRequest, want ...string) {
	p.t.Helper()
	preview := p.preview(p.t.Context(), r)
	var got []string
	for _, c := range impact.OfKind(preview.Consequences, api.ConsequenceIncomplete) {
		got = append(got, c.Service)
	}
	if !slices.Equal(got, want) || (len(preview.Incomplete) > 0) != (len(want) > 0) {
		p.t.Errorf("incomplete for %q because of %q, want it for %q", got, preview.Incomplete, want)
	}
}

func TestMissingNodeConcernsItsServices(t *testing.T) {
	simulate(t, func(p *pool) {
		worker := p.join(p.next())
		p.place("db", p.stable[1])
		p.fail(worker)

		p.expectIncomplete(enforcing("shop/db"))
		p.expectIncomplete(enforcing("shop/db", "shop/web"), "shop/web")
		p.expectIncomplete(applying("db", "policyTypes: [Ingress]"))
		p.expectIncomplete(applying("web", "policyTypes: [Ingress]"), "shop/web")
		if risks := p.preview(p.t.Context(), enforcing("shop/db")).Risks; !strings.Contains(strings.Join(risks, " "), worker.name) {
			t.Errorf("got the risks %q, want one that names the node", risks)
		}
		for service, want := range map[string]int{"shop/db": 0, "shop/web": 1} {
			x, err := p.stable[0].Query.Exposure(p.t.Context(), api.ExposureRequest{Services: []string{service}, Idle: "1h"})
			if err != nil || len(x.Incomplete) != want {
				t.Errorf("the exposure of %s has the gaps %q, %v; want %d", service, x.Incomplete, err, want)
			}
		}
		lookups, err := p.stable[0].Query.Lookups(p.t.Context())
		if rows := lookups.Services; err != nil || len(rows) != 2 || !rows[0].Unaffected || rows[1].Unaffected {
			t.Errorf("got the lookups %+v, %v; want only db to be unaffected", rows, err)
		}

		group := api.ApplyRequest{Files: []api.File{{Name: "group.yaml",
			Data: "{apiVersion: bulkhead.dev/v1alpha1, kind: AddressGroup, metadata: {name: bank}, spec: {cidrs: [192.0.2.0/24]}}"}}}
		p.expectIncomplete(group)
		p.apply(applying("web", "egress: [{to: [{addressGroup: bank}]}]"))
		p.expectIncomplete(group, "shop/web")

		// The calls of a pod stay unknown after it is deleted, even if the node has never announced it.
		p.place("job", worker)
		p.expectIncomplete(enforcing("shop/job"), "shop/job")
		p.delete(live.Pods, "shop", "job")
		p.deletePod(worker)
		time.Sleep(6 * time.Minute)
		p.expectIncomplete(enforcing("shop/db", "shop/job", "shop/web"), "shop/job", "shop/web")

		p.stable[0].Index.SetPartial(true)
		p.expectIncomplete(enforcing("shop/db"), "")
	})
}

// Only the silent node has seen the calls of a replica that ran there for a moment.
func TestMissingNodeConcernsShortLivedReplicas(t *testing.T) {
	for name, silence := range map[string]func(*pool, *machine){"before it is missed": (*pool).powerOff, "afterwards": (*pool).fail} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(p *pool) {
				worker := p.join(p.next())
				p.place("db", p.stable[1])
				silence(p, worker)
				time.Sleep(time.Second)

				p.placeReplica("db-2", "db", worker)
				p.delete(live.Pods, "shop", "db-2")
				p.expectIncomplete(enforcing("shop/db"), "shop/db")
				time.Sleep(10 * time.Minute)
				p.expectIncomplete(enforcing("shop/db"), "shop/db")
			})
		})
	}
}

func TestMissingNodeHoldsBackItsPromotions(t *testing.T) {
	simulate(t, func(p *pool) {
		worker := p.join(p.next())
		p.place("db", p.stable[1])
		p.fail(worker)
		for app, want := range map[string]bool{"db": false, "web": true} {
			p.apply(applying(app, "mode: shadow, policyTypes: [Ingress]"))
			_, err := p.stable[0].Query.Apply(p.t.Context(), api.ApplyRequest{Do: api.DoPromote, Names: []api.PolicyName{{Namespace: "shop", Name: app}}})
			if !api.HasCode(err, api.Conflict) || strings.Contains(err.Error(), "no evidence from "+worker.name) != want {
				t.Errorf("%s: %v; want the node among the reasons: %t", app, err, want)
			}
		}
	})
}

// expectReason checks that the preview of enforcing shop/web is incomplete for one reason, which contains a text.
func (p *pool) expectReason(want string) {
	p.t.Helper()
	if got := p.preview(p.t.Context(), enforcing("shop/web")).Incomplete; len(got) != 1 || !strings.Contains(got[0], want) {
		p.t.Errorf("incomplete because of %q, want %q", got, want)
	}
}

const endOfWait = "the wait ends once its daemon answers, or Kubernetes no longer has the node"

func TestDeletionOfNodeReleasesServices(t *testing.T) {
	simulate(t, func(p *pool) {
		worker := p.join(p.next())
		p.fail(worker)
		p.expectReason(endOfWait)

		p.deleteNode(worker)
		time.Sleep(2 * time.Second)
		p.expectIncomplete(enforcing("shop/web"))
	})
}

func TestForgottenNodeIsNamed(t *testing.T) {
	simulate(t, func(p *pool) {
		worker := p.join(p.next())
		p.fail(worker)
		const reason = "it was forgotten, so the cluster refuses its daemon"
		forget := func(back bool) {
			if _, err := p.stable[0].Cluster.ClusterForget(t.Context(), api.ClusterForget{Node: worker.name, Back: back}); err != nil {
				t.Fatal(err)
			}
			p.await("the reason follows the command", 30*time.Second, func(o *machine) bool {
				_, missing := o.Hub.Nodes()
				return len(missing) == 1 && missing[0].Forgotten != back && (missing[0].Reason == reason) != back
			})
		}

		forget(false)
		p.expectReason(reason + "; " + endOfWait)
		p.awaitAlert("the daemon of " + worker.name + " has not answered")
		got := p.stable[0].Alerting.OfKind(alert.DaemonDown)[0].Details.Advice[1] // the first only inspects
		if got.Purpose != advice.Readmit || got.Command != "bulkhead cluster forget "+worker.name+" --undo" {
			t.Errorf("the alert advises %+v, want the command that lets the node rejoin", got)
		}
		forget(true)
		p.start(worker, worker.addr)
		p.await("it has rejoined", time.Minute, func(o *machine) bool { return o.presence(worker) == fanout.NodePresent })
	})
}
