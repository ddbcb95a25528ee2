package protect

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// TestExposureAgreesWithPackets compares the pairs that can connect with real connections, under random policies and modes.
func TestExposureAgreesWithPackets(t *testing.T) {
	s := newShop(t, "enforce")
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	names := []string{"web", "api", "db"}
	selector := func() string { return pick("{}", "{matchLabels: {app: "+pick(names...)+"}}") }
	for range 3 {
		var policies string
		for i := range 3 {
			policies += fmt.Sprintf("---\n{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: p%d, namespace: shop}, "+
				"spec: {podSelector: %s, %s: [{podSelector: %s}], action: %s}]}}\n",
				i, selector(), pick("ingress: [{from", "egress: [{to"), selector(), pick("Allow", "Allow", "Deny"))
		}
		s.run(0, "echo '"+policies+"' | bulkhead policy apply --yes -f -")
		s.run(0, "bulkhead mode --yes shop/"+pick(names...)+" "+pick("alert", "enforce"))

		var rows []string
		for _, server := range names {
			var x api.Exposure
			if err := json.Unmarshal([]byte(s.run(0, "bulkhead exposure -o json shop/"+server)), &x); err != nil {
				t.Fatal(err)
			}
			for _, client := range names {
				if slices.ContainsFunc(x.Services[0].Ingress.Peers, func(p api.Reach) bool { return p.Service == "shop/"+client }) {
					rows = append(rows, client+" "+server+" 81 allow")
				} else if client != server {
					rows = append(rows, client+" "+server+" 81 deny")
				}
			}
		}
		s.expect(rows...)
	}
}

// TestExposureFromFiles verifies that files give the daemon's answer, and that lint names what pruning removes.
func TestExposureFromFiles(t *testing.T) {
	s := newShop(t, "enforce")
	s.run(1, "bulkhead exposure -n shop --fail-on-excess --details", "no policy isolates it", "12 pairs of services can connect (12 without", "10 of them never did")
	s.run(1, "bulkhead exposure shop/dbb", "shop/db?")
	s.run(0, "bulkhead policy generate >policies.yaml && bulkhead policy apply --yes -f policies.yaml && "+
		"bulkhead workloads -o json >workloads.json && bulkhead graph -o json >graph.json")

	const exposure = "bulkhead exposure shop/db --fail-on-excess --details"
	live := s.run(0, exposure, "used", "from shop/api", "shop/db ingress[0]", "implicit", "1 pair of services can connect (6 without")
	peers, notes := live[:strings.Index(live, "CLASS")], live[strings.Index(live, "note: "):strings.Index(live, "To restrict")]
	s.run(0, exposure+" -f policies.yaml -f workloads.json --flows graph.json", peers, notes)
	s.run(1, exposure+" -f policies.yaml -f workloads.json", "unused")

	// The observed calls may still be going on, so only a rule that was never used can be idle for a second.
	s.run(0, "bulkhead allow shop/api shop/db 81")
	s.await("bulkhead policy lint --used --idle 1s", "shop/db", "never used")
	s.run(4, "bulkhead protect shop/db --prune --idle 1s", "pods with app=api → shop/db TCP/81 (Policy shop/db): unused since")
}
