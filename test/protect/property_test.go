package protect

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// call is a connection between two services of the shop.
type call struct {
	client, server string
	port           uint16
}

// TestNoUnseenPermission runs a random sequence of traffic, mode changes, the switch, reviews and steps. After each step,
// an end may allow only the calls that were observed while no policy denied them, or that were accepted.
func TestNoUnseenPermission(t *testing.T) {
	s := newShop(t, "learn")
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	client := api.NewClient(s.Socket())
	services := []string{"web", "api", "db"}
	var calls []call
	for _, from := range services {
		for _, to := range services {
			if from != to {
				calls = append(calls, call{from, to, 80}, call{from, to, 81})
			}
		}
	}
	explain := func(c call) api.Explanation {
		x, err := client.Explain(t.Context(), api.ExplainRequest{Client: "shop/" + c.client, Server: "shop/" + c.server, Protocol: "TCP", Port: c.port})
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	justified := map[call]bool{{"web", "api", 80}: true, {"api", "db", 80}: true}
	connect := func(c call) {
		justified[c] = justified[c] || explain(c).Policy == "allow"
		probe := lab.Probe{Client: "shop/" + c.client + "-1", Server: "shop/" + c.server + "-1", Port: lab.Port{Number: c.port}}
		if _, err := s.Probe(t.Context(), []lab.Probe{probe}); err != nil {
			t.Fatal(err)
		}
		s.await("bulkhead flows", fmt.Sprint(c.port))
	}
	s.enforce("-n shop")
	for range 20 {
		c := calls[random.IntN(len(calls))]
		switch mode := []string{"", "switch", "learn", "alert", "alert"}[random.IntN(5)]; mode {
		case "":
			connect(c)
		case "switch":
			s.run(0, "bulkhead mode --all learn")
			connect(c)
			s.run(0, "bulkhead mode --lift --yes")
		default:
			s.run(0, fmt.Sprintf("bulkhead mode --yes shop/%s %s && bulkhead mode --yes shop/%s %[2]s", c.client, mode, c.server))
			connect(c)
		}
		if decision := []string{"", "accept", "accept", "refuse", "refuse"}[random.IntN(5)]; decision != "" {
			_, code := s.try(fmt.Sprintf("bulkhead review %s shop/%s shop/%s TCP/%d", decision, c.client, c.server, c.port))
			justified[c] = justified[c] || code == 0 && decision == "accept"
		}
		out, code := s.try(protectShop + " --yes")
		if code != 0 && code != 4 {
			t.Fatalf("exit code %d:\n%s", code, out)
		}
		for _, c := range calls {
			x := explain(c)
			for _, side := range []api.ExplainSide{x.Egress, x.Ingress} {
				if side.Isolated && side.Verdict == "allow" && !justified[c] {
					t.Fatalf("%s allows %v after:\n%s", side.Rule, c, out)
				}
			}
		}
	}
}
