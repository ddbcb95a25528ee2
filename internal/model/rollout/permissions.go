package rollout

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var directions = []policy.Direction{policy.Ingress, policy.Egress}

// permissionsIn returns the permissions of the policy in a text, which may be empty.
func permissionsIn(text string) []reasons.Permission {
	return reasons.Allowed(cmp.Or(ParseOne(text), &policy.Policy{}))
}

// without returns the permissions of a list that another lacks.
func without(list, others []reasons.Permission) []reasons.Permission {
	known := reasons.Keys(others)
	return slices.DeleteFunc(slices.Clone(list), func(x reasons.Permission) bool { return slices.Contains(known, x.Key()) })
}

// permissionsOf returns the permission of each part.
func permissionsOf(x api.PolicyExcess) (out []reasons.Permission) {
	p := ParseOne(x.YAML)
	for _, part := range x.Parts {
		for _, d := range directions {
			if p != nil && part.Direction == d.String() {
				out = append(out, reasons.Split(d, p.Rules(d)[part.Rule])[part.Part])
			}
		}
	}
	return out
}

// replaces reports whether a permission has the direction of a removed one, and may have one of its ports.
func replaces(x reasons.Permission, removed []reasons.Permission) bool {
	return slices.ContainsFunc(removed, func(o reasons.Permission) bool {
		if x.Direction != o.Direction || x.Port == nil || o.Port == nil {
			return x.Direction == o.Direction
		}
		first, last := numbers(x.Port)
		otherFirst, otherLast := numbers(o.Port)
		return protocolOf(x.Port) == protocolOf(o.Port) && first <= otherLast && otherFirst <= last
	})
}

// numbers returns the range of numbers that a port may stand for. A name may stand for any.
func numbers(p *policy.Port) (first, last int32) {
	switch {
	case p.Port == nil || p.Port.Type == intstr.String:
		return 0, 65535
	case p.EndPort != nil:
		return p.Port.IntVal, *p.EndPort
	}
	return p.Port.IntVal, p.Port.IntVal
}

func protocolOf(p *policy.Port) string { return cmp.Or(p.Protocol, identity.TCP).String() }
