package release

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file describes when Helm and Argo CD create and delete the objects of a release.
//
// Source: pkg/action/hooks.go and manifest_sorter.go of Helm; sync_context.go and package hook of Argo CD's gitops-engine.

// The annotations that order the objects of a release.
const (
	argoHook   = "argocd.argoproj.io/hook"
	argoWave   = "argocd.argoproj.io/sync-wave"
	argoDelete = "argocd.argoproj.io/hook-delete-policy"
	helmHook   = "helm.sh/hook"
	helmWeight = "helm.sh/hook-weight"
	helmDelete = "helm.sh/hook-delete-policy"
	helmKeep   = "helm.sh/resource-policy"
)

// The phases of an operation.
const (
	earlier = iota - 2 // a previous operation on the same release
	beforeSync
	duringSync
	afterSync
	afterwards
)

// stage is a moment of an operation. The tools wait for each stage before they begin the next. The zero value is that of
// an object without annotations.
type stage struct {
	phase, wave int

	// Helm runs the hooks of one weight one by one.
	name string
	rank int
}

func (s stage) compare(other stage) int {
	return cmp.Or(cmp.Compare(s.phase, other.phase), cmp.Compare(s.wave, other.wave),
		cmp.Compare(s.name, other.name), cmp.Compare(s.rank, other.rank))
}

// placed is a policy, a Pod or a controller.
type placed struct {
	kind, name  string
	annotations map[string]string
}

func (o placed) hasAny(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return o.annotations[key] != "" })
}

// list returns the comma-separated values of an annotation.
func (o placed) list(key string) (values []string) {
	for value := range strings.SplitSeq(o.annotations[key], ",") {
		values = append(values, strings.TrimSpace(value))
	}
	return values
}

// helmList is like list, for Helm, which ignores case.
func (o placed) helmList(key string) []string {
	values := o.list(key)
	for i := range values {
		values[i] = strings.ToLower(values[i])
	}
	return values
}

// helmRank orders the hooks with the same weight and name. Kinds that Helm does not know come last.
func (o placed) helmRank() int {
	switch {
	case o.kind == policy.KindNetworkPolicy:
		return -1
	case strings.HasSuffix(o.kind, policy.KindPolicy), o.kind == policy.KindAddressGroup:
		return 1
	}
	return 0
}

// event is the creation or the deletion of an object.
type event struct {
	at      stage
	deletes bool
}

// schedule is what an operation does with one object.
type schedule struct {
	events []event // in order
	isHook bool
}

// presence is the state of an object at some stage.
type presence byte

const (
	untouched presence = iota // it is as before the release
	applied
	deleted
)

func (s schedule) at(now stage) presence {
	for _, e := range slices.Backward(s.events) {
		switch {
		case e.at.compare(now) > 0:
		case e.deletes:
			return deleted
		default:
			return applied
		}
	}
	return untouched
}

// operation is one way to apply a release.
type operation struct {
	schedule func(placed) schedule
	byHelm   bool
	deploys  bool // it starts the workloads that are no hooks
}

// The indexes of some operations.
const (
	argoCD = iota
	helmInstall
)

var operations = []operation{
	argoCD:      {schedule: argoSync, deploys: true},
	helmInstall: helmDeploys("pre-install", "post-install"),
	helmDeploys("pre-upgrade", "post-upgrade"),
	helmLater("pre-rollback", "post-rollback", event{}),
	helmLater("test", "test-success", event{at: stage{phase: earlier}}),
	helmLater("pre-delete", "post-delete", event{at: stage{phase: earlier}}, event{deletes: true}),
}

// helmHooks has the valid values of helmHook. Helm skips an object that has any other.
var helmHooks = []string{
	"pre-install", "post-install", "pre-upgrade", "post-upgrade", "pre-rollback", "post-rollback",
	"pre-delete", "post-delete", "test", "test-success",
}

// helmDeploys returns an operation with its two hooks.
func helmDeploys(pre, post string) operation {
	return operation{byHelm: true, deploys: true, schedule: func(o placed) schedule {
		if _, isHook := o.annotations[helmHook]; !isHook {
			return schedule{events: []event{{}}}
		}
		return schedule{slices.Concat(helmEvents(o, pre, beforeSync), helmEvents(o, post, afterSync)), true}
	}}
}

// helmLater returns an operation on a release that was deployed before, with the events of the objects that are no hooks.
func helmLater(pre, post string, ordinary ...event) operation {
	return operation{byHelm: true, schedule: func(o placed) schedule {
		if _, isHook := o.annotations[helmHook]; !isHook {
			kept := slices.Equal(o.helmList(helmKeep), []string{"keep"})
			return schedule{events: slices.DeleteFunc(slices.Clone(ordinary), func(e event) bool { return e.deletes && kept })}
		}
		var events []event
		for _, hook := range []string{"pre-install", "post-install", "pre-upgrade", "post-upgrade"} {
			for _, e := range helmEvents(o, hook, earlier) {
				events = append(events, event{stage{phase: earlier}, e.deletes})
			}
		}
		return schedule{slices.Concat(events, helmEvents(o, pre, beforeSync), helmEvents(o, post, afterSync)), true}
	}}
}

// helmEvents returns what happens to an object while Helm runs the hooks of one name.
func helmEvents(o placed, hook string, phase int) []event {
	hooks := o.helmList(helmHook)
	if !slices.Contains(hooks, hook) || slices.ContainsFunc(hooks, func(h string) bool { return !slices.Contains(helmHooks, h) }) {
		return nil
	}
	weight, _ := strconv.Atoi(o.annotations[helmWeight]) // anything else counts as 0
	events := []event{{at: stage{phase, weight, o.name, o.helmRank()}}}
	if slices.Contains(o.helmList(helmDelete), "hook-succeeded") {
		events = append(events, event{stage{phase: phase, wave: math.MaxInt}, true})
	}
	return events
}

// argoPhases has the phases of Argo CD's hooks in a successful sync. Its other hooks do not run then.
var (
	argoPhases     = map[string]int{"PreSync": beforeSync, "Sync": duringSync, "PostSync": afterSync}
	argoOtherHooks = []string{"Skip", "SyncFail", "PreDelete", "PostDelete"}

	argoPhasesOfHelm = map[string]int{
		"pre-install": beforeSync, "pre-upgrade": beforeSync, "post-install": afterSync, "post-upgrade": afterSync,
	}
)

// argoSync is the schedule of Argo CD, which reads Helm's annotations where an object lacks its own.
func argoSync(o placed) schedule {
	wave, err := strconv.Atoi(o.annotations[argoWave])
	if err != nil {
		wave, _ = strconv.Atoi(o.annotations[helmWeight])
	}
	if !o.hasAny(argoHook, helmHook) {
		return schedule{events: []event{{at: stage{wave: wave}}}}
	}

	hooks, phases := o.list(argoHook), argoPhases
	isValid := func(hook string) bool {
		_, runs := argoPhases[hook]
		return runs || slices.Contains(argoOtherHooks, hook)
	}
	if !slices.ContainsFunc(hooks, isValid) {
		hooks, phases = o.list(helmHook), argoPhasesOfHelm
	}
	var events []event
	for _, hook := range hooks {
		if phase, runs := phases[hook]; runs {
			events = append(events, event{at: stage{phase: phase, wave: wave}})
		}
	}
	slices.SortFunc(events, func(a, b event) int { return a.at.compare(b.at) })

	isTemporary := slices.Contains(o.list(argoDelete), "HookSucceeded") || slices.Contains(o.list(helmDelete), "hook-succeeded")
	if isTemporary && len(events) > 0 {
		events = append(events, event{stage{phase: afterwards}, true})
	}
	return schedule{events, true}
}

// runs returns the stages at which a workload begins to need its rules, or still needs them.
func (op operation) runs(o placed) (stages []stage) {
	s := op.schedule(o)
	if !s.isHook && !op.deploys {
		return nil
	}
	for _, e := range s.events {
		if !e.deletes && e.at.phase != earlier {
			stages = append(stages, e.at)
		}
	}
	if end := (stage{phase: afterwards}); op.deploys && s.at(end) == applied && !o.ends(s) {
		stages = append(stages, end)
	}
	return stages
}

// ends reports whether the tool waits for the end of a workload.
func (o placed) ends(s schedule) bool { return s.isHook && (o.kind == "Job" || o.kind == "Pod") }
