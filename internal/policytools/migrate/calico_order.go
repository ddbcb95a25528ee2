package migrate

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Calico evaluates rules in sequence, whereas native rules of equal priority put Deny first. The priority
// therefore has to increase wherever a Deny follows an Allow that may apply to the same pods.

const (
	// kubernetesOrder is the order that Calico gives to Kubernetes NetworkPolicies.
	kubernetesOrder = 1000
	// lastEarlyPriority is the highest starting priority of a policy that must precede NetworkPolicies. The gap up to
	// their priority leaves room for the increases described above.
	lastEarlyPriority = 900
)

func orderOf(o *object) float64 {
	v := o.root.get("spec").get("order")
	switch n := v.data.(type) {
	case nil:
		return math.Inf(1)
	case int:
		return float64(n)
	}
	return as[float64](v, "a number")
}

// compareCalico orders policies as current versions of Calico do.
func compareCalico(a, b *object) int {
	return cmp.Or(cmp.Compare(orderOf(a), orderOf(b)), cmp.Compare(tieKey(a), tieKey(b)))
}

func inOtherTier(o *object) bool {
	return isCalico(o.group) && cmp.Or(o.root.get("spec").get("tier").text(), "default") != "default"
}

// hasOtherTiers reports whether the input has policies of another tier, which may decide after Pass.
func (c *Converter) hasOtherTiers() bool {
	enforcesOtherTier := func(o *object) bool { return !strings.HasPrefix(o.Kind, "Staged") && inOtherTier(o) }
	isBaseline := func(o *object) bool { return o.root.get("spec").get("tier").text() == "Baseline" }
	return slices.ContainsFunc(c.objects, enforcesOtherTier) ||
		slices.ContainsFunc(c.context["ClusterNetworkPolicy"], isBaseline) ||
		len(c.context["BaselineAdminNetworkPolicy"]) > 0
}

// calicoPass returns the action that replaces Pass, which leaves the decision to the following tiers.
func (c *Converter) calicoPass(v value) policy.Action {
	const why = "the input has policies of another tier, which may decide after Pass"
	switch {
	case !c.hasOtherTiers():
		v.report(Exact,
			"converted to Allow, assuming that no tier or Baseline policy follows: the namespace's profile then allows everything")
	case c.options.AllowLooser:
		v.report(Looser, "%s; converted to Allow", why)
	default:
		v.report(Stricter, "%s; converted to Deny (--allow-looser converts it to Allow)", why)
		return policy.ActionDeny
	}
	return policy.ActionAllow
}

// firstSlot returns the earliest slot for a policy's rules. The Deny rules of priority p are in
// slot 2p, and its Allow rules in slot 2p+1.
func firstSlot(o *object) int32 {
	if n := orderOf(o); n <= kubernetesOrder {
		return 2 * int32(min(max(n, 1), lastEarlyPriority))
	}
	return 2*defaultPriority + 1
}

// order holds the last slot used in each direction and namespace.
type order map[orderKey]int32

type orderKey struct {
	dir       policy.Direction
	namespace string // empty: global policies; anyNamespace: all policies
}

const anyNamespace = "*"

// nextPriority returns the lowest priority that places a rule after all earlier rules for the same pods, and records its
// slot as used. See firstSlot for slots.
func (r ruleContext) nextPriority(o *object) int32 {
	used := r.order
	lastGlobal := used[orderKey{r.dir, ""}]
	lastInScope := used[orderKey{r.dir, cmp.Or(o.Namespace, anyNamespace)}]
	slot := max(firstSlot(o), lastGlobal, lastInScope)
	deny := r.action == policy.ActionDeny
	early := orderOf(o) < kubernetesOrder // the rule must precede NetworkPolicies
	if orderOf(o) == kubernetesOrder && deny {
		early = r.precedesKubernetes(o)
		if !early {
			slot = max(slot, 2*defaultPriority+1)
		}
	}
	if isDenySlot := slot%2 == 0; isDenySlot != deny {
		slot++
	}
	used[orderKey{r.dir, o.Namespace}] = slot
	used[orderKey{r.dir, anyNamespace}] = max(slot, used[orderKey{r.dir, anyNamespace}])
	if slot/2 > defaultPriority && early {
		o.root.get("spec").get("order").report(NotConvertible,
			"Allow and Deny alternate too often to fit before NetworkPolicies; use lower orders")
	}
	return slot / 2
}
