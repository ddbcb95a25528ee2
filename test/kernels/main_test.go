package kernels

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func TestMain(m *testing.M) {
	remove, err := lab.Programs()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer remove()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func program(name string) string { return filepath.Join(os.Getenv("BULKHEAD_BIN"), name) }

// shop is a lab with one node and the pods of testdata/shop.yaml.
type shop struct {
	*lab.Lab
	node *lab.Node
}

func newShop(t *testing.T, chain string) shop {
	t.Helper()
	roottest.Need(t)
	l, err := lab.Up(t.Context(), lab.Options{Files: []string{"testdata/shop.yaml"}, Chain: chain})
	must(t, err)
	t.Cleanup(func() { must(t, l.Down()) })
	if chain == "kata" {
		wait.Until(t, "the daemon has detected the virtual machines", func() (any, bool) {
			got := nft(t, l.Nodes[0].Path(), "list tables")
			return got, strings.Count(got, "-vm\n") == len(l.Pods)
		})
	}
	return shop{l, l.Nodes[0]}
}

// cli runs the bulkhead command against the node.
func (s shop) cli(args ...string) (string, error) {
	out, err := exec.Command(program("bulkhead"), append([]string{"--lab", s.Name}, args...)...).CombinedOutput()
	return string(out), err
}

// checkVerdicts sends TCP and UDP over IPv4 and IPv6. Only db has a policy, so each denial depends on its rules alone.
func (s shop) checkVerdicts(t *testing.T, when string) {
	t.Helper()
	var probes []lab.Probe
	var want []string
	for _, row := range []struct{ client, server, verdict string }{
		{"web", "1.11", "allow"}, {"other", "1.11", "deny"}, // ingress of db
		{"db", "1.10", "allow"}, {"db", "1.12", "deny"}, // egress of db
		{"db", "9.10", "allow"}, // web's Service
		{"db", "9.11", "allow"}, // db's own Service, which masquerades it
	} {
		for _, server := range []string{"10.66." + row.server, "fd66:" + row.server[:1] + "::" + row.server[2:]} {
			for _, protocol := range []string{"TCP", "UDP"} {
				probes = append(probes, lab.Probe{Client: "shop/" + row.client, Server: server, Protocol: protocol, Port: lab.Port{Number: 80}})
				want = append(want, row.verdict)
			}
		}
	}
	got, err := s.Glance(t.Context(), probes)
	must(t, err)
	for i, p := range got {
		if p.Verdict == "deny" && want[i] == "allow" { // Glance does not wait long enough for a busy machine
			again, err := s.Probe(t.Context(), probes[i:i+1])
			must(t, err)
			p = again[0]
		}
		if p.Verdict != want[i] {
			t.Errorf("%s: %s from %s to %s: %s%s, want %s", when, p.Protocol, p.Client, p.Server, p.Verdict, p.Error, want[i])
		}
	}
}
