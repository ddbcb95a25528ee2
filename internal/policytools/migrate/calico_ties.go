package migrate

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Policies of equal order are sorted by a text whose form depends on the version of Calico. The output follows
// Calico 3.32, and a tie is reported if it can decide a connection and an earlier version breaks it differently.

const versionAdvice = "converted as in Calico 3.32, but 3.30 and earlier can evaluate them in the opposite order; " +
	"set different orders"

func isKubernetes(o *object) bool { return o.group == kubernetesGroup }

// tieKey returns the text by which Calico 3.32 sorts policies of equal order.
func tieKey(o *object) string {
	if isKubernetes(o) {
		return o.Name + "/" + o.Namespace + "/KubernetesNetworkPolicy"
	}
	return o.calico.Name + "/" + o.Namespace + "/" + o.Kind
}

// formerTieKey returns the text by which Calico 3.30 sorts. Calico's own API stores names with the tier as a prefix,
// whereas a custom resource that was applied directly keeps its name.
func formerTieKey(o *object) string {
	name := o.Name
	switch {
	case isKubernetes(o):
		name = "knp.default." + name
	case o.group == "projectcalico.org":
		name = "default." + strings.TrimPrefix(name, "default.")
	}
	return strings.TrimPrefix(o.Namespace+"/"+name, "/")
}

func versionsDisagree(a, b *object) bool {
	return (tieKey(a) < tieKey(b)) != (formerTieKey(a) < formerTieKey(b))
}

// effect is the decision of a converted rule, without its peers.
type effect struct {
	dir    policy.Direction
	action policy.Action
	ports  []policy.Port // empty: all
}

// reportTies reports the policies among the sorted ones whose verdicts depend on the version of Calico.
func reportTies(sorted []*object) {
	for i, a := range sorted {
		for _, b := range sorted[i+1:] {
			if orderOf(a) != orderOf(b) {
				break
			}
			if contradict(a.effects, b.effects) && versionsDisagree(a, b) && mayShareAPod(a.subjects, b.subjects) {
				a.root.get("spec").get("order").report(VersionDependent, "has the same order as %s; %s", b.Key(), versionAdvice)
				b.root.get("spec").get("order").report(VersionDependent, "has the same order as %s; %s", a.Key(), versionAdvice)
			}
		}
	}
}

// contradict reports whether one list may allow a connection that the other denies.
func contradict(a, b []effect) bool {
	return anyPair(a, b, func(x, y effect) bool {
		if x.dir != y.dir || x.action == y.action {
			return false
		}
		return len(x.ports) == 0 || len(y.ports) == 0 || anyPair(x.ports, y.ports, mayOverlap)
	})
}

func mayOverlap(a, b policy.Port) bool {
	if a.Protocol != b.Protocol {
		return false
	}
	isNumeric := func(p policy.Port) bool { return p.Port != nil && p.Port.Type != intstr.String }
	if !isNumeric(a) || !isNumeric(b) {
		return true
	}
	last := func(p policy.Port) int32 {
		if p.EndPort != nil {
			return *p.EndPort
		}
		return p.Port.IntVal
	}
	return a.Port.IntVal <= last(b) && b.Port.IntVal <= last(a)
}

func mayShareAPod(a, b []term) bool {
	return anyPair(a, b, func(x, y term) bool {
		_, ok := slices.Concat(x, y).forPods()
		return ok
	})
}

func anyPair[T any](a, b []T, match func(x, y T) bool) bool {
	for _, x := range a {
		for _, y := range b {
			if match(x, y) {
				return true
			}
		}
	}
	return false
}

// precedesKubernetes reports whether a Deny that has the order of Kubernetes NetworkPolicies is placed before them.
// They all have one priority, so a Deny cannot be placed between two of them.
func (r ruleContext) precedesKubernetes(o *object) bool {
	const advice = "denied before all of them; set order to 999 or 1001"
	v := o.root.get("spec").get("order")
	if len(r.context["NetworkPolicy"]) == 0 {
		v.report(Stricter, "Kubernetes NetworkPolicies have this order too, "+
			"so their names and the version of Calico decide whether they precede a Deny; %s", advice)
		return true
	}
	var earlier, later *object // NetworkPolicies for the same pods that Calico evaluates before and after o
	for _, k := range r.context["NetworkPolicy"] {
		spec := k.root.get("spec")
		subject := append(inNamespace(k.Namespace), labelsTerm(spec.get("podSelector").get("matchLabels").textMap())...)
		if !spec.get(r.dir.String()).filled() || !mayShareAPod(o.subjects, []term{subject}) {
			continue
		}
		if versionsDisagree(o, k) {
			v.report(VersionDependent, "has the same order as the Kubernetes %s; %s", k.Key(), versionAdvice)
		}
		if tieKey(k) < tieKey(o) {
			earlier = k
		} else {
			later = k
		}
	}
	if earlier != nil && later != nil {
		v.report(Stricter, "Calico evaluates this policy between the Kubernetes %s and %s; %s", earlier.Key(), later.Key(), advice)
	}
	followsAll := earlier != nil && later == nil
	return !followsAll
}
