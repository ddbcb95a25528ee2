package netpol

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// testCase is one folder of the corpus.
type testCase struct {
	name     string
	policies string
	probes   []probe
}

// fixture is one inventory of the corpus with its cases.
type fixture struct {
	name      string
	inventory string
	cases     []testCase
}

func corpus(t *testing.T) []fixture {
	t.Helper()
	read := func(path string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	inventories, err := filepath.Glob("corpus/*/inventory.yaml")
	if err != nil || len(inventories) == 0 {
		t.Fatalf("corpus: %v, %d inventories", err, len(inventories))
	}
	var out []fixture
	for _, path := range inventories {
		dir := filepath.Dir(path)
		x := fixture{name: filepath.Base(dir), inventory: read(path)}
		files, err := filepath.Glob(dir + "/*/probes.json")
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %v, %d cases", dir, err, len(files))
		}
		for _, f := range files {
			c := testCase{name: filepath.Base(filepath.Dir(f)), policies: read(filepath.Join(filepath.Dir(f), "policies.yaml"))}
			if err := json.Unmarshal([]byte(read(f)), &c.probes); err != nil {
				t.Fatalf("%s: %v", f, err)
			}
			for _, p := range c.probes {
				if p.Expect != "allow" && p.Expect != "deny" || len(p.Because) < 10 {
					t.Errorf("%s: %s: want expect (allow or deny) and because", f, p)
				}
			}
			x.cases = append(x.cases, c)
		}
		out = append(out, x)
	}
	return out
}

func (c testCase) expected() []verdict {
	out := make([]verdict, len(c.probes))
	for i, p := range c.probes {
		out[i] = verdict(p.Expect)
	}
	return out
}

// TestEvaluator: every verdict of the corpus is the evaluator's.
func TestEvaluator(t *testing.T) {
	for _, fixture := range corpus(t) {
		e, err := newEvaluator(fixture.inventory)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range fixture.cases {
			t.Run(fixture.name+"/"+c.name, func(t *testing.T) {
				set, err := setOf(c.policies)
				if err != nil {
					t.Fatal(err)
				}
				got, why, err := e.answer(set, c.probes)
				if err != nil {
					t.Fatal(err)
				}
				for i, p := range c.probes {
					if got[i] != verdict(p.Expect) {
						t.Errorf("%s: %s, expected %s: %s\n\t%s", p, got[i], p.Expect, p.Because, strings.Join(why[i], "\n\t"))
					}
				}
			})
		}
	}
}

// TestKernel: every verdict of the corpus is the kernel's, with real packets, on the lab's own chain and on those
// like Flannel's and Calico's.
func TestKernel(t *testing.T) {
	roottest.Need(t)
	for name, chain := range map[string]string{"default": "", "flannel": "flannel", "calico": "calico-routed"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testKernel(t, chain)
		})
	}
}

func testKernel(t *testing.T, chain string) {
	for _, fixture := range corpus(t) {
		k, err := newKernel(t.Context(), lab.Options{Manifests: fixture.inventory, Chain: chain})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := k.close(); err != nil {
				t.Error(err)
			}
		})
		asked := 0
		for _, c := range fixture.cases {
			t.Run(fixture.name+"/"+c.name, func(t *testing.T) {
				if err := k.set(t.Context(), c.policies); err != nil {
					t.Fatal(err)
				}
				got, err := k.settled(t.Context(), c.probes, c.expected())
				if err != nil {
					t.Fatal(err)
				}
				for i, p := range c.probes {
					asked++
					if got[i] != verdict(p.Expect) {
						t.Errorf("%s: %s, expected %s: %s", p, got[i], p.Expect, p.Because)
					}
				}
			})
		}
		t.Logf("%s: %d verdicts of the kernel", fixture.name, asked)
	}
}
