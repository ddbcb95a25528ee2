package alert

import (
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// DestinationTest says when a new outside host of a service is odd that may call any: when the service hardly
// ever meets a new one. How likely the next connection is to somebody new is estimated by the share of
// connections to hosts that were met just once.
//
// I. J. Good: The Population Frequencies of Species and the Estimation of Population Parameters, Biometrika 40,
// 1953.
type DestinationTest struct {
	Likely      float64 // what is likelier is no news; default 0.01
	Connections uint64  // to outside hosts, before which nothing is known; default 100
}

func (t *DestinationTest) defaults() {
	if t.Likely <= 0 {
		t.Likely = 0.01
	}
	if t.Connections == 0 {
		t.Connections = 100
	}
}

// Odd takes the connections that a service made to each outside host before.
func (t DestinationTest) Odd(met []uint64) bool {
	t.defaults()
	var all, once uint64
	for _, n := range met {
		all += n
		if n == 1 {
			once++
		}
	}
	return all >= t.Connections && float64(once) < t.Likely*float64(all)
}

// newDestination is about the first connection to an outside host that a wide rule lets through.
func newDestination(c *Case) Alert {
	a, k := connection(c)
	a.Kind, a.Severity = NewDestination, Medium
	a.Reason = fmt.Sprintf("%s called %s for the first time; %s may call any external host (%s) but rarely calls a new one",
		a.Client.name(), a.target(k), k.Client, c.Decision.Egress.Rule)
	a.Advice = "narrow that rule to the hosts that the service needs: bulkhead policy generate --service " + quote.Shell(k.Client.String())
	return a
}
