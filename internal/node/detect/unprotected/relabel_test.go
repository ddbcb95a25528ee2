package unprotected_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// newDeployment returns a cluster in which db is a Deployment. Its policy selects one of its labels, and that of web another.
func newDeployment(t *testing.T) *rig {
	r := newRig(t, inKubernetes)
	r.run("shop/db shop/web shop/api")
	r.controllers = []state.Controller{{
		Kind: "deployment", Name: "shop-db", Rolls: true, Selector: metav1.LabelSelector{MatchLabels: map[string]string{"name": "db"}},
		Labels: identity.Labels{"name": "db", "app": "db", "tier": "data", "version": "1"},
	}}
	r.rollOut(nil)
	r.object("shop/db", "podSelector: {matchLabels: {app: db}, matchExpressions: [{key: exempt, operator: DoesNotExist}]}, "+
		"policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]")
	r.object("shop/web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {tier: data}}}]}]")
	r.label("shop", enforce)
	r.expect()
	return r
}

// patched sets labels, and removes those without a value.
func patched(labels, patch identity.Labels) identity.Labels {
	out := maps.Clone(labels)
	maps.Copy(out, patch)
	maps.DeleteFunc(out, func(_, value string) bool { return value == "" })
	return out
}

// rollOut patches the template of db, and gives its labels to the pod.
func (r *rig) rollOut(patch identity.Labels) {
	c := &r.controllers[0]
	c.Labels = patched(c.Labels, patch)
	r.setLabels(patched(c.Labels, identity.Labels{"pod-template-hash": fmt.Sprint(r.now.Unix())}))
}

func (r *rig) db() *identity.Workload { return r.Index.View().Workload("shop/db") }

func (r *rig) setLabels(labels identity.Labels) {
	pod := *r.db()
	pod.Labels = labels
	r.Index.Upsert(pod)
}

// kubectl imitates an advised command.
func (r *rig) kubectl(line string) {
	r.t.Helper()
	patch := identity.Labels{}
	if words, found := strings.CutPrefix(line, "kubectl -n shop label pod shop-db-1 --overwrite "); found {
		for word := range strings.FieldsSeq(words) {
			key, value, _ := strings.Cut(strings.TrimSuffix(word, "-"), "=")
			patch[key] = value
		}
		r.setLabels(patched(r.db().Labels, patch))
		return
	}

	var body struct {
		Spec struct {
			Template struct{ Metadata metav1.ObjectMeta }
		}
	}
	text := strings.TrimPrefix(line, "kubectl -n shop patch deployment shop-db --type=merge -p ")
	r.check(json.Unmarshal([]byte(strings.Trim(text, "'")), &body))
	r.rollOut(body.Spec.Template.Metadata.Labels)
}

// matrix lists the calls that policy allows.
func (r *rig) matrix() (allowed []string) {
	s := r.Desired.Snapshot()
	for _, client := range s.View.In("shop") {
		for _, server := range s.View.In("shop") {
			c := policy.Connection{Client: resolve.PodPeer(client), Server: resolve.PodPeer(server), Protocol: identity.TCP, Port: 80}
			if s.Policies.Set.Evaluate(s.View, c).Verdict == policy.Allow {
				allowed = append(allowed, client.ID+" to "+server.ID)
			}
		}
	}
	slices.Sort(allowed)
	return allowed
}

func TestAdviceRestoresLabels(t *testing.T) {
	for name, happen := range map[string]func(*rig){
		"a changed label":              func(r *rig) { r.rollOut(identity.Labels{"app": "redis"}) },
		"a removed label":              func(r *rig) { r.rollOut(identity.Labels{"app": ""}) },
		"an added label":               func(r *rig) { r.rollOut(identity.Labels{"exempt": "true"}) },
		"a peer selects another one":   func(r *rig) { r.rollOut(identity.Labels{"app": "redis", "tier": "cache"}) },
		"only the pod was changed":     func(r *rig) { r.setLabels(patched(r.db().Labels, identity.Labels{"app": "redis", "exempt": "true"})) },
		"the pod has no controller":    func(r *rig) { r.controllers = nil; r.setLabels(identity.Labels{"app": "redis", "version": "2"}) },
		"the pod was orphaned":         func(r *rig) { r.setLabels(patched(r.db().Labels, identity.Labels{"name": "", "app": ""})) },
		"during a restart of a daemon": func(r *rig) { r.stop(); r.rollOut(identity.Labels{"app": "redis"}); r.start() },
		"another controller with a similar name selects the orphan": func(r *rig) {
			labels := identity.Labels{"tier": "data"}
			other := state.Controller{Kind: "deployment", Name: "shop", Rolls: true, Selector: metav1.LabelSelector{MatchLabels: labels}, Labels: labels}
			r.controllers = append(r.controllers, other)
			r.setLabels(patched(r.db().Labels, identity.Labels{"name": "", "app": ""}))
		},
		"another namespace selects the new label": func(r *rig) {
			r.object("ops/redis", "podSelector: {matchLabels: {app: redis}}, policyTypes: [Ingress]")
			r.rollOut(identity.Labels{"app": "redis"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDeployment(t)
			want := r.matrix()
			r.controllers[0].Labels["version"] = "2" // no policy selects it, so it must stay
			happen(r)
			if slices.Equal(r.matrix(), want) {
				t.Fatal("nothing was lost")
			}

			version := r.db().Labels["version"]
			list := r.expect("the labels no longer match Policy shop/db", "restore the labels").Details.Advice
			if len(list) != 1 || list[0].Purpose != advice.Relabel {
				t.Fatalf("got %+v, want one command that restores the labels", list)
			}
			r.kubectl(list[0].Command)
			if got := r.matrix(); !slices.Equal(got, want) || r.db().Labels["version"] != version {
				t.Errorf("after %s: got %q and %v, want %q and the version %s", list[0].Command, got, r.db().Labels, want, version)
			}
			r.expect()
		})
	}
}

// A renamed service loses its mode with its labels, because they tie it to its former name. The mode is not advised while it
// would restrict pods with the wrong labels.
func TestAdviceRestoresLabelsAndMode(t *testing.T) {
	const (
		patch = `kubectl -n shop patch deployment shop-db --type=merge -p '{"spec":{"template":{"metadata":{"labels":{"app":"db"}}}}}'`
		mode  = "bulkhead mode shop/db enforce"
	)
	rollOut := func(r *rig) { r.rollOut(identity.Labels{"app": "redis"}) }
	for _, tt := range []struct {
		name, policy string // in addition to those of newDeployment
		happen       func(*rig)
		want         []string
	}{
		{name: "a rollout", happen: rollOut, want: []string{patch, mode}},
		{name: "a policy keeps the isolation", policy: "podSelector: {}, policyTypes: [Ingress]", happen: rollOut, want: []string{patch}},
		{
			name: "it keeps the isolation, and the labels cannot be restored", policy: "podSelector: {}, policyTypes: [Ingress]",
			happen: func(r *rig) { rollOut(r); r.controllers[0].Rolls = false }, want: []string{"bulkhead protect shop/db"},
		},
		{
			name: "a policy isolates the pods with the wrong labels", policy: "podSelector: {}, policyTypes: [Egress]",
			happen: rollOut, want: []string{patch},
		},
		{
			name: "a policy selects a derived label", policy: "podSelector: {matchLabels: {bulkhead.dev/service: db}}, policyTypes: [Egress]",
			happen: rollOut, want: []string{patch},
		},
		{name: "one of two replicas", happen: func(r *rig) {
			replica := *r.db()
			replica.ID, replica.Name, replica.Addrs = "shop/replica", "shop-db-2", nil
			r.Index.Upsert(replica)
			r.setLabels(patched(r.db().Labels, identity.Labels{"app": "redis"}))
		}, want: []string{"kubectl -n shop label pod shop-db-1 --overwrite app=db", mode}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newDeployment(t)
			if tt.policy != "" {
				r.object("shop/more", tt.policy)
			}
			r.expect()
			r.stop()
			r.label("shop", map[string]string{"web": "enforce", "api": "enforce"})
			tt.happen(r)
			r.start()

			var got []string
			for _, x := range r.expect("the labels no longer match Policy shop/db").Details.Advice {
				got = append(got, x.Command)
			}
			if !slices.Equal(got, tt.want) {
				t.Fatalf("got %q, want %q", got, tt.want)
			}
			if strings.HasPrefix(got[0], "kubectl") {
				r.kubectl(got[0])
				r.expect("restore it: " + mode + ";")
			}
		})
	}
}

func TestLostModeRestoresNoLabels(t *testing.T) {
	r := newDeployment(t)
	r.object("shop/retired", "podSelector: {matchLabels: {version: '1'}}, isolate: false, egress: [{ports: [{port: 80}]}]")
	r.expect()
	r.stop()
	r.label("shop", map[string]string{"web": "enforce", "api": "enforce"})
	r.rollOut(identity.Labels{"version": "2"})
	r.start()
	r.expect("restore it: bulkhead mode shop/db enforce;")
}

func TestLostModeKeepsLabelsThatDifferBetweenPods(t *testing.T) {
	r := newDeployment(t)
	replica := *r.db()
	replica.ID, replica.Name, replica.Addrs = "shop/replica", "shop-db-2", nil
	replica.Labels = patched(replica.Labels, identity.Labels{"exempt": "true"})
	r.object("shop/closed", "podSelector: {}, policyTypes: [Ingress]")
	r.Index.Upsert(replica)
	r.expect()

	r.label("shop", map[string]string{"": "enforce", "db": "learn"})
	r.expect("restore it: bulkhead mode shop/db enforce;")
}

func TestLabelsAreNotRestoredIfThatWouldFail(t *testing.T) {
	for name, happen := range map[string]func(*rig){
		"the selector of the controller has the new label": func(r *rig) { r.controllers[0].Selector.MatchLabels["app"] = "redis" },
		"the controller replaces no pod":                   func(r *rig) { r.controllers[0].Rolls = false },
		"the controller is unknown":                        func(r *rig) { r.controllers = nil },
		"a Service selects the new label": func(r *rig) {
			r.Index.SetServices([]identity.KubeService{{Namespace: "shop", Name: "db", Selector: identity.Labels{"app": "redis"}}})
		},
		"a peer's policy has followed the new label": func(r *rig) {
			r.object("shop/web", "podSelector: {matchLabels: {app: web}}, policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: redis}}}]}]")
		},
		"the policy is deleted too": func(r *rig) { r.stop(); r.object("shop/db", ""); r.start() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newDeployment(t)
			r.rollOut(identity.Labels{"app": "redis"})
			happen(r)
			if a := r.expect("bulkhead protect shop/db;"); len(a.Details.Advice) != 1 {
				t.Errorf("got %+v, want only protect", a.Details.Advice)
			}
		})
	}
}

func TestLabelsChangeUnderTheSwitch(t *testing.T) {
	r := newDeployment(t)
	r.apply(api.ApplyRequest{Mode: "learn", Services: []string{"*"}})
	r.rollOut(identity.Labels{"app": "redis"})
	r.expect()
	r.stop()
	r.start()
	r.expect()

	r.apply(api.ApplyRequest{Do: api.DoLift})
	r.kubectl(r.expect("high: shop/db lost the isolation of ingress").Details.Advice[0].Command)
	r.expect()
}

func TestSomePodsGetNoLabels(t *testing.T) {
	for name, happen := range map[string]func(*rig){
		"it was quarantined and taken out of its Service": func(r *rig) {
			r.Desired.SetNamespaceQuarantines("shop", `[{"kind": "`+api.QuarantineOfWorkload+`", "name": "shop-db-1"}]`)
			r.setLabels(patched(r.db().Labels, identity.Labels{"app": ""}))
		},
		"it only claims to be part of the service": func(r *rig) {
			pod := *r.db()
			pod.Ownership = identity.ByOwner
			r.Index.Upsert(pod)
			pod.ID, pod.Name, pod.Addrs, pod.Ownership = "shop/debug", "debug", nil, identity.ByLabels
			pod.Labels = identity.Labels{"name": "db"}
			r.Index.Upsert(pod)
		},
		"it is a container on a host": func(r *rig) {
			r.Index.Upsert(identity.Workload{
				ID: "host/db", Namespace: "shop", Name: "db", Service: r.db().Service, Node: "host", Source: identity.SourceGossip,
			})
			r.rollOut(identity.Labels{"app": "redis"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDeployment(t)
			happen(r)
			if a := r.expect("shop/db lost"); strings.Contains(a.Advice, "label pod") {
				t.Errorf("got %q, want no labels for that workload", a.Advice)
			}
		})
	}
}

func TestLabelThatDiffersBetweenPodsStays(t *testing.T) {
	r := newDeployment(t)
	r.object("shop/db", "podSelector: {matchLabels: {app: db}, matchExpressions: [{key: role, operator: NotIn, values: [debug]}]}, "+
		"policyTypes: [Ingress]")
	replica := *r.db()
	replica.ID, replica.Name, replica.Addrs = "shop/replica", "shop-db-2", nil
	r.Index.Upsert(replica)
	r.setLabels(patched(r.db().Labels, identity.Labels{"role": "primary"}))
	r.expect()

	r.setLabels(patched(r.db().Labels, identity.Labels{"app": "redis"}))
	r.expect("label pod shop-db-1 --overwrite app=db;")
}

// An operator sets the role of each pod. In the template, it would make every pod the primary.
func TestRoleIsNotWrittenToTemplate(t *testing.T) {
	addReplica := func(r *rig, role string) {
		replica := *r.db()
		replica.ID, replica.Name, replica.Addrs = "shop/replica", "shop-db-2", nil
		replica.Labels = patched(replica.Labels, identity.Labels{"role": role})
		r.Index.Upsert(replica)
	}
	for name, happen := range map[string]func(*rig){
		"a replica starts":                      func(r *rig) { addReplica(r, "replica") },
		"it starts without a role":              func(r *rig) { addReplica(r, "") },
		"the only pod returns without it":       func(r *rig) { r.setLabels(patched(r.db().Labels, identity.Labels{"role": ""})) },
		"a rollout replaces the only pod":       func(r *rig) { r.rollOut(identity.Labels{"version": "2"}) },
		"that rollout happens during a restart": func(r *rig) { r.stop(); r.rollOut(identity.Labels{"version": "2"}); r.start() },
		"the primary is demoted":                func(r *rig) { r.setLabels(patched(r.db().Labels, identity.Labels{"role": "replica"})) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newDeployment(t)
			r.setLabels(patched(r.db().Labels, identity.Labels{"role": "primary"}))
			r.object("shop/primary", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Egress]")
			r.expect()

			happen(r)
			if a := r.expect("shop/db lost the isolation of egress"); strings.Contains(a.Advice, "kubectl") {
				t.Errorf("got %q, want no labels", a.Advice)
			}
		})
	}
}

// Without its role, the primary would match the policy of the replicas.
func TestRoleIsNotRemovedFromPod(t *testing.T) {
	r := newDeployment(t)
	replica := *r.db()
	replica.ID, replica.Name, replica.Addrs = "shop/replica", "shop-db-2", nil
	r.Index.Upsert(replica)
	r.setLabels(patched(r.db().Labels, identity.Labels{"role": "primary"}))
	r.object("shop/primary", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Egress]")
	r.object("shop/replica", "podSelector: {matchLabels: {app: db}, matchExpressions: [{key: role, operator: DoesNotExist}]}, policyTypes: [Egress]")
	r.expect()

	r.object("shop/primary", "podSelector: {matchLabels: {role: primary}}, isolate: false, egress: [{ports: [{port: 80}]}]")
	r.object("shop/other", "podSelector: {matchLabels: {app: api}}, policyTypes: [Egress]") // so that no undo is advised
	if a := r.expect("shop/db lost the isolation of egress"); strings.Contains(a.Advice, "kubectl") {
		t.Errorf("got %q, want no labels", a.Advice)
	}
}

func TestAlertPointsToTheOperator(t *testing.T) {
	r := newDeployment(t)
	r.setLabels(patched(r.db().Labels, identity.Labels{"role": "primary"}))
	r.object("shop/primary", "podSelector: {matchLabels: {role: primary}}, policyTypes: [Egress]")
	r.expect()

	r.rollOut(nil)
	r.expect("came from Policy shop/primary;", "the template did not set the label role, so check the operator")
}

func TestAlertBlamesNoLabelThatNoPolicySelects(t *testing.T) {
	const zone = "topology.kubernetes.io/zone"
	r := newDeployment(t)
	r.setLabels(patched(r.db().Labels, identity.Labels{zone: "a"}))
	r.expect()

	r.controllers[0].Rolls = false // so that no patch is advised
	r.rollOut(identity.Labels{"app": "redis"})
	r.setLabels(patched(r.db().Labels, identity.Labels{zone: "b"}))
	r.expect("restore the labels or the selectors in their source")
}

// The daemon is still waiting for the entry of a command when it first sees the pods with their present labels.
func TestTemplateIsReadDuringAnotherLoss(t *testing.T) {
	r := newDeployment(t)
	r.rollOut(identity.Labels{"version": "2"})
	r.object("shop/more", "podSelector: {matchLabels: {app: db}}, policyTypes: [Egress]")
	r.command("shop/more", "")
	r.rollOut(identity.Labels{"app": "redis"})
	r.expect("patch deployment")
}

func TestTemplateIsRestoredBesideAPodThatWasFixedByHand(t *testing.T) {
	r := newDeployment(t)
	r.rollOut(identity.Labels{"app": "redis"})
	fixed := *r.db()
	fixed.ID, fixed.Name, fixed.Addrs, fixed.Labels = "shop/replica", "shop-db-2", nil, patched(fixed.Labels, identity.Labels{"app": "db"})
	r.Index.Upsert(fixed)
	r.expect(`patch deployment shop-db --type=merge -p '{"spec":{"template":{"metadata":{"labels":{"app":"db"}}}}}'`)
}

func TestAlertEndsWithItsService(t *testing.T) {
	const lost = "shop/db lost the isolation of ingress"
	r := newDeployment(t)
	pod, controllers := *r.db(), r.controllers
	r.object("shop/db", "")
	r.expect(lost)

	r.end("shop/db") // it is scaled to zero
	r.pass(time.Hour)
	r.expect(lost)
	r.controllers, r.readError = nil, errors.New("the API server is down")
	r.pass(time.Minute)
	r.expect(lost)

	r.readError = nil
	r.pass(5 * time.Second)
	r.expect()

	r.controllers, pod.Since = controllers, r.now // it is created again
	r.Index.Upsert(pod)
	r.expect(lost)
}

func TestManyLabelsDoNotCostTheRecord(t *testing.T) {
	r := newDeployment(t)
	many := identity.Labels{}
	for i := range 4000 {
		many[fmt.Sprint("label-", i)] = strings.Repeat("x", 63)
	}
	r.rollOut(many)
	r.object("shop/db", "podSelector: {matchLabels: {app: db}}, policyTypes: [Ingress, Egress]")
	r.expect()

	r.stop()
	r.start()
	r.rollOut(identity.Labels{"app": "redis"})
	r.expect("shop/db lost the isolation of ingress and the isolation of egress")
}

func TestRenamedDeploymentIsReadAgain(t *testing.T) {
	r := newDeployment(t)
	pod := *r.db()
	r.controllers[0].Name, pod.Name = "main-db", "main-db-1"
	pod.Labels = patched(pod.Labels, identity.Labels{"pod-template-hash": "other"})
	r.Index.Upsert(pod)
	r.expect()

	r.rollOut(identity.Labels{"app": "redis"})
	r.expect("patch deployment main-db")
}

// One commit removes the label that isolates, and one that gives permissions and differs between the Deployments.
func TestIsolationIsNotRestoredWithoutPermissions(t *testing.T) {
	r := newDeployment(t)
	other := *r.db()
	other.ID, other.Name, other.Addrs = "shop/canary", "shop-canary-1", []netip.Addr{netip.MustParseAddr("10.9.9.9")}
	other.Labels = patched(other.Labels, identity.Labels{"tier": "canary", "name": "canary"})
	r.controllers = append(r.controllers, state.Controller{
		Kind: "deployment", Name: "shop-canary", Rolls: true, Selector: metav1.LabelSelector{MatchLabels: map[string]string{"name": "canary"}},
		Labels: patched(other.Labels, identity.Labels{"pod-template-hash": ""}),
	})
	r.Index.Upsert(other)
	r.object("shop/data", "podSelector: {matchLabels: {tier: data}}, isolate: false, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]")
	r.expect()

	r.rollOut(identity.Labels{"app": "", "tier": ""})
	if a := r.expect("bulkhead protect shop/db;"); strings.Contains(a.Advice, "kubectl") {
		t.Errorf("got %q, want no labels", a.Advice)
	}
}

func TestAlertEndsWithAnyDeployment(t *testing.T) {
	for name, before := range map[string]func(*rig){
		"it has many labels": func(r *rig) {
			many := identity.Labels{}
			for i := range 25 {
				many[fmt.Sprint("example.com/label-", i)] = strings.Repeat("x", 30)
			}
			r.rollOut(many)
			r.expect()
		},
		"a rollout begins with the loss": func(r *rig) { r.rollOut(identity.Labels{"version": "2"}) },
		"a hook has run beside a rollout": func(r *rig) {
			r.rollOut(identity.Labels{"version": "2"})
			hook := *r.db()
			hook.ID, hook.Name, hook.Addrs = "shop/hook", "migrate-b4m9q", nil
			hook.Labels = patched(hook.Labels, identity.Labels{"pod-template-hash": "", "job-name": "migrate"})
			r.Index.Upsert(hook)
			r.expect()
			r.end("shop/hook")
			r.expect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDeployment(t)
			before(r)
			r.object("shop/db", "")
			r.expect("shop/db lost")

			r.end("shop/db")
			r.controllers = nil
			r.pass(time.Minute)
			r.expect()
		})
	}
}
