package unprotected_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// runWeb starts a pod of shop/web. Each track has its own Deployment.
func (r *rig) runWeb(name, track string, ownership identity.Ownership, edits ...func(*identity.Workload)) {
	r.now = r.now.Add(time.Second)
	w := identity.Workload{
		ID: name, Namespace: "shop", Name: "web-" + track + "-" + name + "-x7k2p",
		Local: true, Source: identity.SourceCNI, Since: r.now, Ownership: ownership,
		Labels: identity.Labels{"app": "web", "track": track, "pod-template-hash": name}, Service: identity.Service{Namespace: "shop", Name: "web"},
		Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(r.now.Unix() >> 8), byte(r.now.Unix())})},
	}
	for _, edit := range edits {
		edit(&w)
	}
	r.Index.Upsert(w)
}

func labeled(key, value string) func(*identity.Workload) {
	return func(w *identity.Workload) { w.Labels[key] = value }
}

func named(name string) func(*identity.Workload) {
	return func(w *identity.Workload) { w.Name = name }
}

func inStatefulSet(ordinal, template string) func(*identity.Workload) {
	return func(w *identity.Workload) {
		delete(w.Labels, "pod-template-hash")
		w.Name, w.Labels["statefulset.kubernetes.io/pod-name"], w.Labels["controller-revision-hash"] = "web-"+ordinal, "web-"+ordinal, template
	}
}

const webIngress = "podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress]"

func TestStricterCanaryRunsAlone(t *testing.T) {
	const lost = "shop/web lost the isolation of egress"
	stableReturns := func(r *rig) { r.runWeb("next", "stable", identity.ByOwner) }
	for name, tt := range map[string]struct {
		alone time.Duration
		then  func(*rig)
		want  []string
	}{
		"the stable pod is replaced": {alone: time.Minute, then: stableReturns},
		"another weak pod starts":    {alone: time.Minute, then: func(r *rig) { r.runWeb("next", "typo", identity.ByOwner) }, want: []string{lost}},
		"it returns in another zone and version": {alone: time.Minute, then: func(r *rig) {
			r.runWeb("next", "stable", identity.ByOwner, labeled("topology.kubernetes.io/zone", "b"), labeled("version", "v2"))
		}},
		"both restart": {then: func(r *rig) {
			r.end("canary")
			r.pass(10 * time.Second)
			r.runWeb("first", "canary", identity.ByOwner)
			r.pass(10 * time.Second)
			stableReturns(r)
		}},
		"both roll out": {then: func(r *rig) {
			r.end("canary")
			r.pass(10 * time.Second)
			r.runWeb("first", "canary", identity.ByOwner, labeled("version", "v2"))
			r.pass(10 * time.Second)
			r.runWeb("next", "stable", identity.ByOwner, labeled("version", "v2"))
		}},
		"the daemon restarts meanwhile": {alone: time.Minute, then: func(r *rig) {
			r.stop()
			r.start()
			r.pass(10 * time.Second)
			stableReturns(r)
		}},
		"the stable pod returns with less": {alone: time.Minute, want: []string{"shop/web lost the isolation of ingress;"}, then: func(r *rig) {
			r.runWeb("next", "stable", identity.ByOwner, labeled("app", "typo"))
		}},
		"the stable pod gains it, and then loses it": {alone: 10 * time.Second, want: []string{lost}, then: func(r *rig) {
			r.runWeb("next", "stable", identity.ByOwner, labeled("track", "canary"))
			r.pass(10 * time.Second)
			r.runWeb("last", "stable", identity.ByOwner)
		}},
		"the canary restarts during its loss": {alone: 10 * time.Second, want: []string{lost}, then: func(r *rig) {
			r.object("shop/canary", "")
			r.expect(lost)
			stableReturns(r)
			r.end("canary")
			r.pass(10 * time.Second)
			r.runWeb("first", "canary", identity.ByOwner)
		}},
		"a second canary has replaced the first": {then: func(r *rig) {
			r.object("shop/green", "podSelector: {matchLabels: {track: green}}, policyTypes: [Egress]")
			r.runWeb("green", "green", identity.ByOwner)
			r.pass(10 * time.Second)
			r.end("canary")
			r.pass(10 * time.Second)
			r.object("shop/canary", "")
			r.pass(10 * time.Second)
			stableReturns(r)
		}},
		"the canary had taken over":   {alone: time.Hour, then: stableReturns, want: []string{lost}},
		"its policy is deleted early": {alone: time.Minute, then: func(r *rig) { r.object("shop/canary", "") }, want: []string{lost}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.runWeb("stable", "stable", identity.ByOwner)
			r.runWeb("canary", "canary", identity.ByOwner)
			r.object("shop/web", webIngress)
			r.object("shop/canary", "podSelector: {matchLabels: {track: canary}}, policyTypes: [Egress]")
			r.label("shop", enforce)
			r.expect()

			r.end("stable")
			r.pass(tt.alone)
			tt.then(r)
			r.expect(tt.want...)
		})
	}
}

func TestOneControllerHasPodsThatDiffer(t *testing.T) {
	const lost = "shop/web lost the isolation of egress"
	type pod = func(*identity.Workload)
	member := inStatefulSet
	replica := func(key, template string) pod {
		return func(w *identity.Workload) {
			delete(w.Labels, "pod-template-hash")
			w.Name, w.Labels[key] = "web-"+template+"-x7k2p", template
		}
	}
	argo := func(template string) pod { return replica("rollouts-pod-template-hash", template) }
	deployed := func(template string) pod { return replica("pod-template-hash", template) }

	for name, tt := range map[string]struct {
		strict, weak, next pod
		rolls              bool
		want               []string
	}{
		"the roles of a StatefulSet move": {strict: member("0", "a"), weak: member("1", "a"), next: member("2", "a"), rolls: true},
		"those roles are rolled out":      {strict: member("0", "a"), weak: member("1", "a"), next: member("1", "b"), rolls: true},
		"a StatefulSet has a partition":   {strict: member("1", "b"), weak: member("0", "a"), next: member("0", "a")},
		"a StatefulSet is rolled back":    {strict: member("1", "b"), weak: member("0", "a"), next: member("0", "a"), rolls: true, want: []string{lost}},
		"an Argo Rollout":                 {strict: argo("b"), weak: argo("a"), next: argo("a")},
		"a paused Deployment":             {strict: deployed("b"), weak: deployed("a"), next: deployed("a")},
		"a Deployment is rolled back":     {strict: deployed("b"), weak: deployed("a"), next: deployed("a"), rolls: true, want: []string{lost}},
	} {
		for _, key := range []string{"role", "shard-id", "version"} {
			t.Run(name+", "+key, func(t *testing.T) {
				r := newRig(t, inKubernetes)
				r.controllers = []state.Controller{{Kind: "deployment", Name: "web", Rolls: tt.rolls}, {Kind: "statefulset", Name: "web", Rolls: tt.rolls}}
				r.runWeb("strict", "stable", identity.ByOwner, tt.strict, labeled(key, "two"))
				r.runWeb("weak", "stable", identity.ByOwner, tt.weak, labeled(key, "one"))
				r.object("shop/web", webIngress)
				r.object("shop/strict", "podSelector: {matchLabels: {"+key+": two}}, policyTypes: [Egress]")
				r.label("shop", enforce)
				r.expect()

				r.end("weak")
				r.pass(10 * time.Second)
				r.runWeb("next", "stable", identity.ByOwner, tt.next, labeled(key, "one"), labeled("run-id", "7"))
				r.expect(tt.want...)
			})
		}
	}
}

// The pods of a controller have differed recently, but the loss is not the return of a weaker one.
func TestMixedPodsExcuseNoOtherLoss(t *testing.T) {
	protectAll := func(r *rig) { r.object("shop/web", webIngress); r.expect() }
	for name, happen := range map[string]func(*rig){
		"the policy for all is deleted": func(r *rig) { protectAll(r); r.object("shop/web", "") },
		"a rollout mistypes its label": func(r *rig) {
			protectAll(r)
			r.runWeb("next", "stable", identity.ByOwner, labeled("app", "typo"))
		},
		"the stricter pod loses its policy": func(r *rig) {
			r.end("replica")
			r.expect()
			r.object("shop/primary", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.runWeb("primary", "stable", identity.ByOwner, labeled("pod-template-hash", "a"), named("web-stable-a-x7k2p"), labeled("role", "primary"))
			r.runWeb("replica", "stable", identity.ByOwner, labeled("pod-template-hash", "a"), named("web-stable-a-b4m9q"))
			r.object("shop/primary", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Ingress]")
			r.label("shop", enforce)
			r.expect()

			happen(r)
			r.expect("shop/web lost the isolation of ingress")
			r.stop()
			r.start()
			r.expect("shop/web lost the isolation of ingress")
		})
	}
}

func TestRolesOfStatefulSet(t *testing.T) {
	const lost = "shop/web lost"
	const withoutArbiter = "podSelector: {matchExpressions: [{key: role, operator: In, values: [primary, replica]}]}, policyTypes: [Ingress]"
	startAs := func(r *rig, firstRole, role, template string) {
		ordinal := fmt.Sprint(slices.Index([]string{"primary", "replica", "arbiter"}, firstRole))
		r.runWeb(firstRole, "stable", identity.ByOwner, labeled("role", role), inStatefulSet(ordinal, template))
	}
	start := func(r *rig, role, template string) { startAs(r, role, role, template) }
	replace := func(r *rig, role, template string) {
		r.end(role)
		r.pass(10 * time.Second)
		start(r, role, template)
		r.expect()
	}
	gainWithoutArbiter := func(r *rig) {
		r.end("arbiter")
		r.pass(10 * time.Second)
		r.object("shop/all", "podSelector: {matchLabels: {controller-revision-hash: a}}, policyTypes: [Egress]")
		r.expect()
	}
	for name, tt := range map[string]struct {
		happen func(*rig)
		want   []string
	}{
		"the strictest role loses a policy": {
			want:   []string{lost + " the isolation of egress; that affects only some pods of shop/web; that protection came from Policy shop/out;", "undo 2;"},
			happen: func(r *rig) { r.object("shop/out", "") },
		},
		"its loss is accepted, and another follows": {want: []string{lost + " the isolation of ingress;"}, happen: func(r *rig) {
			r.object("shop/out", "")
			r.ack(r.expect(lost).ID)
			r.expect()
			r.object("shop/in", "")
		}},
		"a command deletes that policy": {happen: func(r *rig) { r.command("shop/out", "") }},
		"the daemon misses that command": {happen: func(r *rig) {
			r.stop()
			r.command("shop/out", "")
			r.start()
		}},
		"only the mode is lost": {
			want:   []string{lost + " mode enforce (now alert);", "restore it: bulkhead mode shop/web enforce;"},
			happen: func(r *rig) { r.label("shop", map[string]string{"": "alert"}) },
		},
		"the mode is lost while only the weakest runs": {want: []string{lost + " mode enforce"}, happen: func(r *rig) {
			r.end("primary replica")
			r.pass(10 * time.Second)
			r.label("shop", map[string]string{"": "alert"})
			r.pass(10 * time.Second)
			start(r, "replica", "a")
		}},
		"a command narrows the policy of an absent role": {happen: func(r *rig) {
			r.end("replica arbiter")
			r.pass(10 * time.Second)
			r.command("shop/in", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Ingress]")
			r.pass(3 * time.Minute)
			start(r, "replica", "a")
		}},
		"the service is first enforced during an absence": {happen: func(r *rig) {
			r.apply(api.ApplyRequest{Mode: "alert", Services: []string{"shop/web"}})
			r.pass(time.Hour)
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.apply(api.ApplyRequest{Mode: "enforce", Services: []string{"shop/web"}})
			r.pass(10 * time.Second)
			start(r, "arbiter", "a")
		}},
		"a scale-down, a rollout without that role's policy, and a restart": {happen: func(r *rig) {
			r.end("primary")
			r.pass(10 * time.Second)
			r.object("shop/out", "")
			replace(r, "replica", "b")
			replace(r, "arbiter", "b")
			replace(r, "arbiter", "b")
		}},
		"one of many pods loses a policy while the weakest is absent": {want: []string{lost + " the isolation of ingress;"}, happen: func(r *rig) {
			for i := range 500 {
				r.runWeb(fmt.Sprint("more", i), "stable", identity.ByOwner, labeled("role", "replica"), inStatefulSet(fmt.Sprint(3+i), "a"),
					labeled("shard-id", fmt.Sprint(i)))
			}
			r.expect()
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.object("shop/in", strings.Replace(withoutArbiter, "[{", "[{key: shard-id, operator: NotIn, values: ['7']}, {", 1))
		}},
		"the weakest of three is replaced": {happen: func(r *rig) { replace(r, "arbiter", "a") }},
		"a rollout stalls": {happen: func(r *rig) {
			r.end("replica")
			replace(r, "arbiter", "b")
			r.pass(10 * time.Minute)
			replace(r, "arbiter", "c")
		}},
		"the weakest has left long ago": {happen: func(r *rig) {
			r.end("arbiter")
			r.pass(10 * time.Minute)
			replace(r, "replica", "a")
		}},
		"a rollout loses what an edit has given to all": {want: []string{lost}, happen: func(r *rig) {
			r.object("shop/all", "podSelector: {matchLabels: {controller-revision-hash: a}}, policyTypes: [Ingress]")
			r.expect()
			start(r, "arbiter", "b")
		}},
		"an edit takes a part from one role while a weaker one is absent": {want: []string{lost}, happen: func(r *rig) {
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.object("shop/in", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Ingress]")
		}},
		"the daemon restarts after that edit": {want: []string{lost}, happen: func(r *rig) {
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.object("shop/in", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Ingress]")
			r.pass(5 * time.Second)
			r.stop()
			r.start()
		}},
		"a rollout loses what all have gained during an absence": {want: []string{lost}, happen: func(r *rig) {
			gainWithoutArbiter(r)
			r.end("replica")
			start(r, "replica", "b")
		}},
		"that gain is removed during a restart": {want: []string{lost}, happen: func(r *rig) {
			gainWithoutArbiter(r)
			r.stop()
			r.object("shop/all", "")
			r.start()
		}},
		"the weakest returns with that gain": {happen: func(r *rig) {
			gainWithoutArbiter(r)
			start(r, "arbiter", "a")
		}},
		"an edit gives a part to the only running role": {happen: func(r *rig) {
			r.command("shop/out", "")
			r.expect()
			r.end("replica arbiter")
			r.pass(10 * time.Second)
			r.object("shop/out", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Egress]")
			r.pass(10 * time.Second)
			start(r, "arbiter", "a")
		}},
		"an edit takes a part from an absent role": {want: []string{lost}, happen: func(r *rig) {
			r.end("replica arbiter")
			r.pass(10 * time.Second)
			r.object("shop/in", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Ingress]")
			r.pass(10 * time.Second)
			start(r, "replica", "a")
		}},
		"a policy returns after the weakest": {happen: func(r *rig) {
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.object("shop/in", "")
			r.expect(lost)
			start(r, "arbiter", "a")
			r.object("shop/renamed", withoutArbiter)
		}},
		"commands lower and restore the mode during an absence": {happen: func(r *rig) {
			r.end("arbiter")
			for _, mode := range []string{"alert", "enforce"} {
				r.pass(10 * time.Second)
				r.apply(api.ApplyRequest{Mode: mode, Services: []string{"shop/web"}})
			}
			r.pass(10 * time.Second)
			start(r, "arbiter", "a")
		}},
		"the loss of an absent role outlasts its record": {want: []string{lost}, happen: func(r *rig) {
			r.end("replica")
			r.pass(time.Minute)
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.object("shop/in", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Ingress]")
			start(r, "replica", "a")
			r.pass(10 * time.Minute)
		}},
		"a rollback loses what an edit has given after the rollout": {want: []string{lost}, happen: func(r *rig) {
			for _, role := range []string{"arbiter", "replica", "primary"} {
				r.end(role)
				start(r, role, "b")
				r.pass(10 * time.Second)
			}
			r.object("shop/all", "podSelector: {matchLabels: {controller-revision-hash: b}}, policyTypes: [Ingress]")
			r.expect()
			r.end("arbiter")
			start(r, "arbiter", "a")
		}},
		"a rollback loses what the rollout has brought": {want: []string{lost}, happen: func(r *rig) {
			r.object("shop/all", "podSelector: {matchLabels: {controller-revision-hash: b}}, policyTypes: [Egress]")
			for _, template := range []string{"b", "a"} {
				for _, role := range []string{"arbiter", "replica", "primary"} {
					r.end(role)
					r.pass(10 * time.Second)
					start(r, role, template)
					r.pass(10 * time.Second)
				}
			}
		}},
		"an edit excludes a running pod by its name": {want: []string{lost}, happen: func(r *rig) {
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.object("shop/in", strings.Replace(withoutArbiter, "[{", "[{key: statefulset.kubernetes.io/pod-name, operator: NotIn, values: [web-1]}, {", 1))
		}},
		"the roles move to other pods in a rollout": {happen: func(r *rig) {
			r.end("primary replica arbiter")
			r.pass(20 * time.Second)
			startAs(r, "arbiter", "primary", "b")
			r.pass(20 * time.Second)
			startAs(r, "primary", "arbiter", "b")
		}},
		"an acknowledged loss, and a restart much later": {happen: func(r *rig) {
			r.object("shop/in", webIngress)
			r.pass(10 * time.Minute)
			r.object("shop/in", withoutArbiter)
			r.ack(r.expect(lost).ID)
			r.pass(30 * time.Minute)
			replace(r, "arbiter", "a")
		}},
		"the weakest returns during another loss": {happen: func(r *rig) {
			r.end("arbiter")
			r.pass(10 * time.Second)
			r.label("shop", map[string]string{"": "alert"})
			r.expect(lost)
			start(r, "arbiter", "a")
			r.label("shop", enforce)
		}},
		"the mode is lost, and the daemon restarts": {want: []string{lost}, happen: func(r *rig) {
			r.end("replica arbiter")
			r.pass(10 * time.Second)
			r.label("shop", map[string]string{"": "alert"})
			r.expect(lost)
			r.stop()
			r.start()
		}},
		"a policy is deleted during a restart": {want: []string{lost}, happen: func(r *rig) {
			r.end("replica arbiter")
			r.pass(10 * time.Second)
			r.stop()
			r.object("shop/in", "")
			r.start()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.controllers = []state.Controller{{Kind: "statefulset", Name: "web", Rolls: true}}
			for _, role := range []string{"primary", "replica", "arbiter"} {
				start(r, role, "a")
			}
			r.object("shop/in", withoutArbiter)
			r.object("shop/out", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Egress]")
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			r.expect(tt.want...)
		})
	}
}

// Some operators give each instance of a database its own controller, or none.
func TestRoleMovesBetweenControllers(t *testing.T) {
	r := newRig(t, inKubernetes)
	start := func(instance, role string) {
		r.runWeb(instance, instance, identity.ByOwner, labeled("role", role))
		r.expect()
	}
	r.object("shop/web", webIngress)
	r.object("shop/out", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Egress]")
	r.label("shop", enforce)
	start("second", "replica")
	start("first", "primary")

	r.end("first")
	start("second", "primary")
	r.pass(time.Hour) // until the node of the first is repaired
	start("first", "replica")
	r.object("shop/out", "")
	r.expect("shop/web lost the isolation of egress")
}

// Protection that a rollout has brought counts at once, however similar the pods are.
func TestNextRolloutLosesWhatOneHasGained(t *testing.T) {
	for key, with := range map[string]func(value string) func(*identity.Workload){
		"pod-template-hash": func(value string) func(*identity.Workload) { return labeled("pod-template-hash", value) },
		"version":           func(value string) func(*identity.Workload) { return labeled("version", value) },
		"bulkhead.dev/service-account": func(value string) func(*identity.Workload) {
			return func(w *identity.Workload) { w.ServiceAccount = identity.AccountNamed(value) }
		},
	} {
		for _, overlap := range []time.Duration{0, 20 * time.Second} {
			t.Run(key+" "+overlap.String(), func(t *testing.T) {
				r := newRig(t, inKubernetes)
				r.runWeb("v1", "stable", identity.ByOwner, with("v1"))
				r.object("shop/web", "podSelector: {matchLabels: {"+key+": v2}}, policyTypes: [Ingress]")
				r.label("shop", enforce)
				r.expect()

				rollOut := func(from, to string) {
					r.runWeb(to, "stable", identity.ByOwner, with(to))
					r.pass(overlap)
					r.end(from)
				}
				rollOut("v1", "v2")
				r.expect()
				for _, next := range []string{"v3", "v1"} { // the latter is a rollback
					rollOut("v2", next)
					r.expect("shop/web lost")
					rollOut(next, "v2")
					r.expect()
				}
			})
		}
	}
}

// A pod without an owner gets the mode of its namespace, and not the exception of its service.
func TestStrayCanaryRunsAlone(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.runWeb("stable", "stable", identity.ByOwner)
	r.object("shop/web", webIngress)
	r.label("shop", map[string]string{"": "enforce", "web": "alert"})
	r.runWeb("canary", "canary", identity.ByLabels)
	r.expect()

	r.end("stable")
	r.pass(time.Hour)
	r.runWeb("next", "stable", identity.ByOwner)
	r.expect()
}

func TestStrayPodsAreWatched(t *testing.T) {
	r := newRig(t, inKubernetes)
	r.runWeb("owned", "stable", identity.ByOwner)
	r.label("shop", enforce)
	r.expect()
	r.end("owned")
	r.runWeb("bare", "stable", identity.ByLabels)
	r.object("shop/web", webIngress)
	r.expect()

	r.object("shop/web", "")
	r.expect("shop/web lost the isolation of ingress")
}

func TestPluginDeletesPolicyOfOneTrack(t *testing.T) {
	spec := func(track string) string {
		return "podSelector: {matchLabels: {track: " + track + "}}, policyTypes: [Ingress]"
	}
	for _, track := range []string{"stable", "canary"} {
		r := newRig(t, inKubernetes)
		r.runWeb("stable", "stable", identity.ByOwner)
		r.runWeb("canary", "canary", identity.ByOwner)
		r.objects(map[string]string{"shop/stable": spec("stable"), "shop/canary": spec("canary")})
		r.label("shop", enforce)
		r.expect()

		text := "{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: " + track + "}, spec: {" + spec(track) + "}}"
		name := api.PolicyName{Kind: policy.KindPolicy, Namespace: "shop", Name: track}
		r.journal = []policyhistory.Entry{{Time: r.now, Policies: []api.PolicyText{{PolicyName: name, Before: text}}}}
		r.object("shop/"+track, "")
		r.expect()
	}
}

// Each track of a service has its own Deployment and policy. An edit for one of them says nothing about the other.
func TestTracksHaveTheirOwnLosses(t *testing.T) {
	const lost = "shop/web lost the isolation of ingress"
	spec := func(track string) string {
		return "podSelector: {matchLabels: {track: " + track + "}}, policyTypes: [Ingress]"
	}
	retireBlue := func(r *rig, remove func(name, spec string)) {
		r.end("blue")
		r.pass(20 * time.Second)
		remove("shop/blue", "")
		r.pass(2 * time.Minute)
	}
	renameGreen := func(r *rig, from, to string) {
		r.object(from, "")
		r.pass(5 * time.Second)
		r.object(to, spec("green"))
		r.pass(20 * time.Second)
	}
	for name, tt := range map[string]struct {
		happen func(*rig)
		want   []string
	}{
		"a command retires one, and a tool opens the other": {want: []string{lost}, happen: func(r *rig) {
			retireBlue(r, r.command)
			r.object("shop/green", "")
			r.pass(10 * time.Minute)
		}},
		"a command opens one, and a tool the other": {want: []string{lost}, happen: func(r *rig) {
			r.command("shop/blue", "")
			r.object("shop/green", "")
		}},
		"a tool retires one, and opens the other": {want: []string{lost, "restore it: bulkhead undo 3;"}, happen: func(r *rig) {
			retireBlue(r, r.object)
			r.object("shop/green", spec("gren"))
		}},
		"it retires one, and renames the other policy twice": {happen: func(r *rig) {
			retireBlue(r, r.object)
			renameGreen(r, "shop/green", "shop/second")
			renameGreen(r, "shop/second", "shop/third")
		}},
		"it retires both": {happen: func(r *rig) {
			retireBlue(r, r.object)
			r.object("shop/green", "")
			r.pass(5 * time.Second)
			r.end("green")
		}},
		"a command for one declares no later loss of the other": {want: []string{lost}, happen: func(r *rig) {
			retireBlue(r, r.object)
			r.command("shop/renamed", spec("green"))
			r.command("shop/green", "")
			r.expect()
			r.object("shop/renamed", "")
		}},
		"one returns after a command has opened it": {happen: func(r *rig) {
			retireBlue(r, r.command)
			renameGreen(r, "shop/green", "shop/second")
			r.runWeb("blue", "blue", identity.ByOwner)
		}},
		"one returns after a tool has opened it": {want: []string{lost, "came from Policy shop/blue", "bulkhead protect shop/web;"}, happen: func(r *rig) {
			retireBlue(r, r.object)
			r.runWeb("blue", "blue", identity.ByOwner)
		}},
		"the mode is lost while one restarts": {want: []string{"restore it: bulkhead mode shop/web enforce;"}, happen: func(r *rig) {
			r.end("blue")
			r.pass(10 * time.Second)
			r.label("shop", map[string]string{"": "alert"})
			r.pass(5 * time.Second)
			r.runWeb("blue", "blue", identity.ByOwner)
		}},
		"it is narrowed with that loss": {want: []string{"try them first: bulkhead protect shop/web;"}, happen: func(r *rig) {
			r.end("blue")
			r.pass(10 * time.Second)
			r.label("shop", map[string]string{"": "alert"})
			r.object("shop/blue", strings.Replace(spec("blue"), "[Ingress]", "[Ingress, Egress]", 1))
			r.pass(20 * time.Second)
			r.runWeb("blue", "blue", identity.ByOwner)
		}},
		"the other has always had a wide rule": {
			want: []string{"shop/blue; no command of Bulkhead declared this; restore the missing policies"},
			happen: func(r *rig) {
				r.command("shop/green", spec("green")+", ingress: [{from: [{network: world}]}]")
				r.expect()
				r.stop()
				r.object("shop/blue", "")
				r.start()
			},
		},
		"the undo would also take a permission from the other": {want: []string{lost, "bulkhead protect shop/web;"}, happen: func(r *rig) {
			r.objects(map[string]string{"shop/blue": "", "shop/green": spec("green") + ", ingress: [{ports: [{port: 80}]}]"})
		}},
		"the undo of the first loss would not end the second": {want: []string{lost, "bulkhead protect shop/web;"}, happen: func(r *rig) {
			r.object("shop/blue", "")
			r.expect("bulkhead undo 2")
			r.object("shop/green", spec("gren"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			r.runWeb("blue", "blue", identity.ByOwner)
			r.runWeb("green", "green", identity.ByOwner)
			r.objects(map[string]string{"shop/blue": spec("blue"), "shop/green": spec("green")})
			r.label("shop", enforce)
			r.expect()

			tt.happen(r)
			if r.expect(tt.want...); len(tt.want) == 0 && len(r.alerts) > 0 {
				t.Errorf("got %q, want no alert at any time", r.alerts[0].Reason)
			}
		})
	}
}

// On a host, a policy can carry the mode for only some containers of a service.
func TestPolicyEnforcesOnlyThePrimary(t *testing.T) {
	file := func(role, annotations, rules string) string {
		return fmt.Sprintf("---\n{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: %s, namespace: default, annotations: {%s}}, "+
			"spec: {podSelector: {matchLabels: {role: %[1]s}}, policyTypes: [Ingress], ingress: [%[3]s]}}\n", role, annotations, rules)
	}
	const carried, port = "bulkhead.dev/workload-mode: enforce", "{ports: [{port: 5432}]}"
	for name, tt := range map[string]struct{ other, absent, after, want string }{
		"it is deleted":                  {want: "shop/db lost mode enforce (now learn) and the isolation of ingress"},
		"it loses its mode":              {after: file("primary", "", port), want: "restore it: bulkhead mode shop/db enforce;"},
		"it is narrowed in an absence":   {absent: "shop/db", after: file("primary", "", ""), want: "bulkhead protect shop/db;"},
		"the replica has a draft":        {other: file("replica", "", ""), after: file("primary", "", port), want: "write new ones: bulkhead protect shop/db;"},
		"the absent replica has a draft": {other: file("replica", "", ""), absent: "shop/replica", after: file("primary", "", port), want: "bulkhead protect shop/db;"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.run("shop/db")
			primary, replica := *r.db(), *r.db()
			replica.ID, replica.Name, replica.Addrs = "shop/replica", "shop-db-2", []netip.Addr{netip.MustParseAddr("10.9.9.9")}
			primary.Labels = patched(primary.Labels, identity.Labels{"role": "primary"})
			replica.Labels = patched(replica.Labels, identity.Labels{"role": "replica"})
			r.Index.Upsert(primary)
			r.Index.Upsert(replica)
			r.write(file("primary", carried, port) + tt.other)
			r.expect()

			r.end(tt.absent)
			r.pass(10 * time.Second)
			r.write(tt.after + tt.other)
			r.pass(30 * time.Second)
			r.Index.Upsert(primary)
			r.expect(tt.want)
		})
	}
}

// Each instance has its own StatefulSet. The operator updates the replica, switches over, and updates the former primary.
func TestRolloutWithSwitchover(t *testing.T) {
	r := newRig(t, inKubernetes)
	start := func(instance, role, template string) {
		r.runWeb(instance, "stable", identity.ByOwner, labeled("role", role), inStatefulSet(instance+"-0", template))
		r.expect()
	}
	r.controllers = []state.Controller{{Kind: "statefulset", Name: "web-one", Rolls: true}, {Kind: "statefulset", Name: "web-two", Rolls: true}}
	r.object("shop/web", webIngress)
	r.object("shop/out", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Egress]")
	r.label("shop", enforce)
	start("two", "replica", "a")
	start("one", "primary", "a")

	start("two", "replica", "b")
	r.end("one")
	start("two", "primary", "b")
	start("one", "replica", "b")
}

// A pod starts without a role under any operator. That must not excuse the loss of all roles hours later.
func TestAllRolesAreLost(t *testing.T) {
	for name, tt := range map[string]struct{ first, second, template string }{
		"the labels are removed": {template: "a"},
		"a rollout renames them": {"leader", "standby", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, inKubernetes)
			start := func(ordinal, role, template string) {
				r.runWeb(ordinal, "stable", identity.ByOwner, inStatefulSet(ordinal, template), func(w *identity.Workload) {
					w.Labels = patched(w.Labels, identity.Labels{"role": role})
				})
			}
			r.object("shop/primary", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Ingress, Egress]")
			r.object("shop/replica", "podSelector: {matchLabels: {role: replica}}, policyTypes: [Ingress]")
			r.label("shop", enforce)
			start("0", "primary", "a")
			start("1", "", "a")
			r.pass(10 * time.Second)
			start("1", "replica", "a")
			r.pass(6 * time.Hour)

			start("0", tt.first, tt.template)
			start("1", tt.second, tt.template)
			r.expect("shop/web lost the isolation of ingress; that protection came from",
				"the labels no longer match Policy shop/primary (role=primary), Policy shop/replica (role=replica);")
		})
	}
}
