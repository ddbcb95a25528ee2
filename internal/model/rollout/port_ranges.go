package rollout

import (
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// overlap reports whether two ports may have a number in common. A nil port stands for all.
func overlap(a, b *policy.Port) bool {
	if a == nil || b == nil {
		return true
	}
	aFirst, aLast := numbers(a)
	bFirst, bLast := numbers(b)
	return ProtocolOf(a) == ProtocolOf(b) && aFirst <= bLast && bFirst <= aLast
}

// numbers returns the range of numbers that a port may stand for. A name may stand for any.
func numbers(p *policy.Port) (first, last int32) {
	switch {
	case p == nil || p.Port == nil || p.Port.Type == intstr.String:
		return 0, 65535
	case p.EndPort != nil:
		return p.Port.IntVal, *p.EndPort
	}
	return p.Port.IntVal, p.Port.IntVal
}
