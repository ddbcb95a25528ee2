package protect

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

// TestAllowDenyUndoWithPackets is the sample of test/writers that uses the kernel, on two nodes. It probes as soon as
// each command returns.
func TestAllowDenyUndoWithPackets(t *testing.T) {
	roottest.Need(t)
	var manifests string
	var probes []lab.Probe
	for i, client := range modeltest.Services {
		w := modeltest.Workload(client)
		manifests += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: %s, labels: {app: %s, tier: %s}}, "+
			"spec: {nodeName: n%d, containers: [{name: c, ports: [{containerPort: 80}, {containerPort: 81}]}]}}\n",
			w.Name, w.Namespace, w.Labels["app"], w.Labels["tier"], 1+i%2)
		for _, server := range modeltest.Services {
			for _, port := range []uint16{80, 81} {
				if client != server {
					probes = append(probes, lab.Probe{Client: client + "-1", Server: server + "-1", Port: lab.Port{Number: port}})
				}
			}
		}
	}
	s := upShop(t, lab.Options{Manifests: manifests, Mode: "enforce"})
	passing := func() (out []bool) {
		results, err := s.Probe(t.Context(), probes)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range results {
			out = append(out, r.Verdict == "allow")
		}
		return out
	}

	r := rand.New(rand.NewPCG(testseed.Get(t), 2))
	for round := range 4 {
		policies := strings.Join(modeltest.Policies(r, time.Now()), "---\n")
		if err := os.WriteFile(filepath.Join(s.dir, "random.yaml"), []byte(policies), 0o644); err != nil {
			t.Fatal(err)
		}
		s.run(0, "bulkhead policy apply -f random.yaml --prune --yes --wait")
		before := passing()

		// Rounds alternate between the commands, if the policies have a call for each.
		order := r.Perm(len(probes))
		i := order[max(0, slices.IndexFunc(order, func(i int) bool { return before[i] == (round%2 == 0) }))]
		word := map[bool]string{true: "deny", false: "allow"}[before[i]]
		out, code := s.try(fmt.Sprint("bulkhead ", word, " ", probes[i].Client, " ", probes[i].Server, " ", probes[i].Port.Number))
		if code != 0 && !strings.Contains(out, "edit that rule") {
			t.Fatalf("%s %v: got exit code %d, want 0 or a rule in the way:\n%s", word, probes[i], code, out)
		}

		want := slices.Clone(before)
		want[i] = want[i] != (code == 0)
		if got := passing(); !slices.Equal(got, want) {
			t.Fatalf("%s %v:\n%s\ngot  %v\nwant %v\n%s", word, probes[i], out, got, want, policies)
		}
		if code == 0 {
			s.run(0, s.printed(out, "To revert this change:")+" --wait")
		}
		if got := passing(); !slices.Equal(got, before) {
			t.Fatalf("after undo:\ngot  %v\nwant %v\n%s", got, before, policies)
		}
	}
}
