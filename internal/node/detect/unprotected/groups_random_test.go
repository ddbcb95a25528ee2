//go:build !race

package unprotected_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// database is a StatefulSet of three pods whose roles an operator sets. Each role has a policy for each direction, or lacks it.
type database struct {
	*rig
	random   *rand.Rand
	roles    []string // by ordinal
	template int
	specs    map[string]string // of the existing policies, by name
	steps    []string
}

func newDatabase(t *testing.T, random *rand.Rand) *database {
	d := &database{rig: newRig(t, inKubernetes), random: random, specs: map[string]string{}}
	d.controllers = []state.Controller{{Kind: "statefulset", Name: "web", Rolls: true}}
	d.roles = []string{"primary", "replica", d.pick("replica", "arbiter")}
	for i := range d.roles {
		d.startPod(i)
	}
	d.label("shop", enforce)
	for _, role := range []string{"primary", "replica", "arbiter"} { // the daemon keeps groups only for pods that have different policies
		d.object("shop/"+role, "podSelector: {matchLabels: {role: "+role+"}}, isolate: false, ingress: [{ports: [{port: 80}]}]")
	}
	for range 4 {
		d.addPolicy()
	}
	d.expect()
	return d
}

func (d *database) pick(list ...string) string { return list[d.random.IntN(len(list))] }

func (d *database) startPod(i int) {
	d.runWeb(fmt.Sprint(i), "stable", identity.ByOwner, inStatefulSet(fmt.Sprint(i), fmt.Sprint("t", d.template)),
		labeled("role", d.roles[i]), labeled("version", fmt.Sprint(d.template)))
}

func (d *database) wait() { d.pass(time.Duration(d.random.IntN(8)) * 5 * time.Second) }

// replacePod ends a pod, and lets something happen before its successor starts.
func (d *database) replacePod(i int, meanwhile func()) {
	d.end(fmt.Sprint(i))
	d.wait()
	meanwhile()
	d.startPod(i)
	d.wait()
}

func (d *database) addPolicy() {
	role, direction := d.roles[d.random.IntN(len(d.roles))], d.pick("Ingress", "Egress")
	name := "shop/" + role + "-" + strings.ToLower(direction)
	if d.specs[name] == "" {
		d.specs[name] = fmt.Sprintf("podSelector: {matchLabels: {role: %s}}, policyTypes: [%s]", role, direction)
		d.object(name, d.specs[name])
	}
	d.pass(10 * time.Second)
}

// somePolicy returns the name of an existing policy, or "".
func (d *database) somePolicy() string {
	for _, i := range d.random.Perm(2 * len(d.roles)) {
		if name := "shop/" + d.roles[i/2] + []string{"-ingress", "-egress"}[i%2]; d.specs[name] != "" {
			return name
		}
	}
	return ""
}

func (d *database) deleteByCommand() {
	if name := d.somePolicy(); name != "" {
		delete(d.specs, name)
		d.command(name, "")
		d.pass(20 * time.Second)
	}
}

func (d *database) restartDaemon() { d.stop(); d.start(); d.pass(5 * time.Second) }

func (d *database) rollOutAll() {
	d.template++
	for _, i := range d.random.Perm(len(d.roles)) {
		d.replacePod(i, func() {})
	}
}

// failOver exchanges the roles of two pods, one after the other.
func (d *database) failOver() {
	order := d.random.Perm(len(d.roles))
	a, b := order[0], order[1]
	d.roles[a], d.roles[b] = d.roles[b], d.roles[a]
	d.replacePod(a, func() {
		pod := *d.Index.View().Workload(fmt.Sprint(b))
		pod.Labels = patched(pod.Labels, identity.Labels{"role": d.roles[b]})
		d.Index.Upsert(pod)
		d.wait()
	})
}

// harmlessStep takes nothing from any role, unless a command declares it.
func (d *database) harmlessStep() {
	anyPod := d.random.IntN(len(d.roles))
	steps := []struct {
		name string
		take func()
	}{
		{"rollout", d.rollOutAll},
		{"failover", d.failOver},
		{"restart", d.restartDaemon},
		{"new policy", d.addPolicy},
		{"command", d.deleteByCommand},
		{"pause", func() { d.pass(6 * time.Minute) }},
		{"replacement", func() { d.replacePod(anyPod, func() {}) }},
		{"long absence", func() { d.replacePod(anyPod, func() { d.pass(10 * time.Minute) }) }},
		{"restart during an absence", func() { d.replacePod(anyPod, d.restartDaemon) }},
		{"command during an absence", func() { d.replacePod(anyPod, d.deleteByCommand) }},
		{"new policy during an absence", func() { d.replacePod(anyPod, d.addPolicy) }},
	}
	step := steps[d.random.IntN(len(steps))]
	d.steps = append(d.steps, step.name)
	step.take()
}

// No history of harmless steps raises an alert, or hides the loss of any policy that follows it.
func TestRandomHistoriesOfRoles(t *testing.T) {
	seed := testseed.Get(t)
	for run := range uint64(30) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			d := newDatabase(t, rand.New(rand.NewPCG(seed, run)))
			for range 12 {
				if d.harmlessStep(); len(d.alerts) > 0 {
					t.Fatalf("after %q: got %q, want no alert", d.steps, d.alerts[0].Reason)
				}
			}
			if d.expect(); len(d.alerts) > 0 {
				t.Fatalf("after %q: got %q, want no alert", d.steps, d.alerts[0].Reason)
			}

			name := d.somePolicy()
			if name == "" {
				return
			}
			_, direction, _ := strings.Cut(name, "-")
			d.replacePod(d.random.IntN(len(d.roles)), func() { d.object(name, "") })
			d.expect("shop/web lost the isolation of " + direction + ";")
			d.object(name, d.specs[name])
			d.expect()
		})
	}
}
