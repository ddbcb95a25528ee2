package folder

import (
	"testing"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestRulesByPeerKeepsAllPorts(t *testing.T) {
	number := intstr.FromInt32(80)
	onePort := reasons.Permission{Port: &policy.Port{Port: &number}}
	allPorts := reasons.Permission{}
	for _, list := range [][]reasons.Permission{{onePort, allPorts}, {allPorts, onePort}} {
		if rules := rulesByPeer(list); len(rules) != 1 || len(rules[0].Ports) != 0 {
			t.Errorf("got %+v, want one rule for all ports", rules)
		}
	}
}
