package policy

import (
	"slices"
	"strings"
	"unicode"
)

// nativeGroup is the API group of Bulkhead's own kinds.
const nativeGroup = "bulkhead.dev"

// kindTests is the kind in nativeGroup that package policy/suite reads.
const kindTests = "PolicyTest"

// policyGroups are the API groups of the supported policies.
var policyGroups = []string{nativeGroup, "networking.k8s.io", ClusterGroup}

// IsPolicy reports whether [Parse] would either read an object or reject it as a mistyped policy. The API group is
// checked first, because other engines also have kinds named NetworkPolicy, ClusterNetworkPolicy and Policy.
func IsPolicy(apiVersion, kind string) bool {
	group, _, hasGroup := strings.Cut(apiVersion, "/")
	// No real kind has non-ASCII letters, so such a kind is a typo.
	nonASCII := strings.ContainsFunc(kind, func(r rune) bool { return r > unicode.MaxASCII })
	resemblesPolicy := nonASCII || Nearest(kind, kinds) != ""
	switch {
	case !hasGroup: // the core group, or the group is missing
		return resemblesPolicy
	case group == nativeGroup:
		return kind != kindTests
	case slices.Contains(policyGroups, group):
		return resemblesPolicy // these groups also have Ingress, ServiceCIDR, ClusterCIDR and others
	default:
		return resemblesPolicy && kind != KindPolicy && isMistypedGroup(group)
	}
}

// isMistypedGroup reports whether an unknown API group is a typo rather than the group of another
// engine. Groups without a dot and those under k8s.io belong to Kubernetes, which has no other
// policies of these kinds.
func isMistypedGroup(group string) bool {
	ofKubernetes := !strings.Contains(group, ".") ||
		strings.HasSuffix(group, ".k8s.io") ||
		strings.HasSuffix(strings.ToLower(group), ".kubernetes.io")
	return ofKubernetes || slices.ContainsFunc(policyGroups, func(g string) bool { return editDistance(group, g) <= 2 })
}
