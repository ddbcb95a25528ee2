package alert

import (
	"cmp"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// DestinationTest configures the detection of a new outside host for a service that may call any host but rarely calls
// a new one. The probability of a new host is estimated as the share of connections to hosts that were called only
// once.
//
// Source: I. J. Good, The Population Frequencies of Species and the Estimation of Population Parameters, Biometrika 40,
// 1953.
type DestinationTest struct {
	Likely      float64 // a new host is suspicious below this probability; default 0.01
	Connections uint64  // minimum number of earlier connections to outside hosts; default 100
}

func (t *DestinationTest) defaults() {
	setDefault(&t.Likely, 0.01)
	t.Connections = cmp.Or(t.Connections, 100)
}

// Odd reports whether a new host is suspicious, given the number of earlier connections to each outside host.
func (t DestinationTest) Odd(connections []uint64) bool {
	t.defaults()
	var all, once uint64
	for _, n := range connections {
		all += n
		if n == 1 {
			once++
		}
	}
	return all >= t.Connections && float64(once) < t.Likely*float64(all)
}

// newDestination returns the alert for the first connection to an outside host that a broad rule
// allows.
func newDestination(c *Case) Alert {
	a, k := connection(c)
	a.Kind = NewDestination
	a.Severity = Medium
	a.Reason = fmt.Sprintf("%s called %s for the first time; %s may call any external host (%s) but rarely calls a new one",
		a.Client.name(), a.target(k), a.Client.service(), a.policyName(c.Decision.Egress.Rule))
	a.Advice = "narrow that rule to the hosts that the service needs: " + a.Suggest(command.Generate(a.Client.service()), advice.Inspect)
	return a
}
