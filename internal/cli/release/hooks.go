package release

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/syncorder"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// objectKey identifies a Pod or a controller.
type objectKey struct{ kind, namespace, name string }

func (m *Manifests) takePlace(kind string, meta metav1.ObjectMeta) {
	o := placed{kind, meta.Name, meta.Annotations}
	if meta.GenerateName != "" { // the tools do not know the name
		o.name = ""
	}
	m.places[objectKey{kind, meta.Namespace, meta.Name}] = o
}

// objects returns the Pods and controllers of each service. A pod template does not have the annotations of its controller.
func (m *Manifests) objects() map[identity.Service][]placed {
	out := map[identity.Service][]placed{}
	seen := map[objectKey]bool{}
	for i, pod := range m.Inventory.Pods {
		key := objectKey{"Pod", pod.Namespace, pod.Name}
		if _, found := m.places[key]; !found && len(pod.OwnerReferences) > 0 {
			key.kind, key.name = pod.OwnerReferences[0].Kind, pod.OwnerReferences[0].Name
		}
		if service := m.Inventory.Workloads[i].Service; !seen[key] {
			seen[key] = true
			out[service] = append(out[service], m.places[key])
		}
	}
	return out
}

// timeline has the policies of a release at each stage of each operation.
type timeline struct {
	*checker
	schedules [][]schedule // by operation and policy
	byStage   map[moment]*state
	byContent map[string]*state // by the presence of each policy
	err       error
}

// moment is a stage of an operation, which is given by its index.
type moment struct {
	operation int
	stage
}

// checkStages lists the calls whose rules are absent at some stage of the release. Manifests do not say which tool applies
// them, so they must work with each.
func (c *checker) checkStages(objects map[identity.Service][]placed, all []dependency) error {
	var policies []placed
	for _, p := range c.release.policies {
		policies = append(policies, placed{p.Kind, p.Name, p.Annotations})
	}
	isOrdered := func(o placed) bool { return o.hasAny(argoHook, argoWave, helmHook, helmWeight) }
	hasOrder := slices.ContainsFunc(policies, isOrdered)
	for _, list := range objects {
		hasOrder = hasOrder || slices.ContainsFunc(list, isOrdered)
	}
	if !hasOrder && (len(policies) == 0 || len(objects) == 0) {
		return nil
	}

	t := &timeline{checker: c, byStage: map[moment]*state{}, byContent: map[string]*state{}}
	for _, op := range operations {
		var schedules []schedule
		for _, p := range policies {
			schedules = append(schedules, op.schedule(p))
		}
		t.schedules = append(t.schedules, schedules)
	}
	forArgo := slices.ContainsFunc(policies, func(o placed) bool {
		return o.hasAny(argoHook) || o.hasAny(argoWave) && !syncorder.IsGenerated(o.annotations)
	})
	withoutHooks := t.stateOf(t.presences(0, func(s schedule) presence {
		if s.isHook && len(s.events) > 0 {
			return deleted
		}
		return applied
	}))

	for _, d := range all {
		if d.hint || t.err != nil {
			continue
		}
		if isReported := hasOrder && t.checkCall(d, objects, forArgo, withoutHooks); !isReported && d.ends.Client != nil {
			t.checkKinds(d, objects[d.ends.Client.Service])
		}
	}
	return t.err
}

// checkCall reports one call, and returns whether it had a reason to. forArgo is true if the release orders its policies
// with the annotations of Argo CD.
func (t *timeline) checkCall(d dependency, objects map[identity.Service][]placed, forArgo bool, withoutHooks *state) bool {
	subject, other := d.ends.Client, d.row().Server
	var clients []placed
	if subject != nil {
		clients = objects[subject.Service]
	} else {
		subject, other = d.ends.Server, d.row().Client
	}
	if subject == nil {
		return false
	}
	call := t.words.Name(d.row().Client) + " → " + t.words.Name(d.row().Server)

	at, denied := t.denial(d, clients)
	onlyHelm := denied && operations[at.operation].byHelm
	lasts := len(clients) == 0 || slices.ContainsFunc(clients, func(o placed) bool { return !o.ends(argoSync(o)) })
	switch {
	case onlyHelm && forArgo:
		t.unknowns.add(declared.UnknownHook, call, "its rules are in time under Argo CD, but not if Helm installs the release")
	case denied:
		reason := t.cause(at, d)
		if onlyHelm && slices.ContainsFunc(clients, func(o placed) bool { return o.hasAny(argoHook) }) {
			reason = "under Helm, " + reason
		}
		addFinding(&t.report.Hooks, subject.Service, []string{t.words.End(other)}, reason)
	case lasts && t.after.satisfies(d) && !withoutHooks.satisfies(d):
		t.unknowns.add(declared.UnknownHook, call,
			"its rules are in a hook, which an upgrade deletes and creates again; put them in a policy that is no hook")
	default:
		return false
	}
	return true
}

// cause explains a denial, with %s in place of the call's other end.
func (t *timeline) cause(at moment, d dependency) string {
	switch {
	case operations[at.operation].schedule(placed{}).at(at.stage) == deleted:
		return "it runs after the policies of the release are deleted; apply its rules for %s in a release of their own"
	case t.after.satisfies(d) && !t.satisfied(moment{at.operation, stage{phase: afterwards}}, d):
		const absent = "its rules for %s are in a hook that is deleted or does not always run; "
		if operations[at.operation].schedule(placed{}).at(at.stage) != applied { // an ordinary policy would come too late
			return absent + "apply them first, in a commit or release of their own"
		}
		return absent + "put them in a policy that is no hook"
	}
	return "it runs before the policies of the same release; " +
		"apply its rules for %s first, in an earlier wave or in a commit or release of their own"
}

// denial returns the first moment at which a call is made and denied. A client that is not in the release has no objects.
func (t *timeline) denial(d dependency, clients []placed) (at moment, denied bool) {
	// A rule that is still missing will be in a policy without annotations.
	isMissing := !t.after.satisfies(d)

	for i, op := range operations {
		var stages []stage
		for _, o := range clients {
			stages = append(stages, op.runs(o)...)
		}
		if len(clients) == 0 && op.deploys {
			stages = []stage{{phase: afterwards}}
		}
		for _, s := range stages {
			willHaveRule := isMissing && op.schedule(placed{}).at(s) == applied
			at = moment{i, s}
			if !willHaveRule && !t.satisfied(at, d) {
				return at, true
			}
		}
	}
	return at, false
}

func (t *timeline) satisfied(m moment, d dependency) bool {
	if t.byStage[m] == nil {
		t.byStage[m] = t.stateOf(t.presences(m.operation, func(s schedule) presence { return s.at(m.stage) }))
	}
	return t.byStage[m].satisfies(d)
}

func (t *timeline) presences(operation int, of func(schedule) presence) (out []presence) {
	for _, s := range t.schedules[operation] {
		out = append(out, of(s))
	}
	return out
}

// stateOf returns the workloads of the release with some of its policies. After an error, it returns all of them.
func (t *timeline) stateOf(presences []presence) *state {
	if !slices.Contains(presences, untouched) && !slices.Contains(presences, deleted) && len(presences) > 0 {
		return t.after
	}
	if known := t.byContent[string(presences)]; known != nil {
		return known
	}

	var added []policy.Policy
	gone := map[policy.Key]bool{}
	for i, p := range t.release.policies {
		if presences[i] == applied {
			added = append(added, p)
		}
		gone[p.Key()] = presences[i] == deleted
	}
	kept := slices.DeleteFunc(slices.Clone(t.before.content.policies), func(p policy.Policy) bool { return gone[p.Key()] })
	s, err := t.after.withPolicies(slices.Concat(kept, added))
	if err != nil {
		s, t.err = t.after, err
	}
	t.byContent[string(presences)] = s
	return s
}
