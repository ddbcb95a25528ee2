package policy

import (
	"math/rand/v2"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/api/validate/content"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

func randomWord(r *rand.Rand) *yaml.Node {
	common := []string{"app", "kubernetes.io/metadata.name", "10.0.0.0/8", "2048-game", "a_b", "X", strings.Repeat("k", maxPlainKey)}
	rare := []string{"", "no", "null", "1", "1.5", "1e3", "0x1f", "2026-01-02", "-a", "a b", "fd00::/8", "*.example", "é", strings.Repeat("k", maxPlainKey+1)}
	switch r.IntN(30) {
	case 0:
		return str(rare[r.IntN(len(rare))])
	case 1:
		return integer(r.Int32N(70000))
	case 2:
		return boolean(true)
	}
	return str(common[r.IntN(len(common))])
}

func randomNode(r *rand.Rand, depth int) *yaml.Node {
	n := mapping().Node
	switch kind := r.IntN(3); {
	case depth > 0 && (kind == 0 || depth > 4):
		return randomWord(r)
	case depth > 0 && kind == 1:
		n = sequence()
	}
	if depth > 0 && r.IntN(4) == 0 {
		n.Style = yaml.FlowStyle
	}
	for range r.IntN(4) {
		child := randomNode(r, depth+1)
		if n.Kind == yaml.MappingNode {
			n.Content = append(n.Content, randomWord(r))
		} else if child.Kind == yaml.MappingNode && r.IntN(3) == 0 {
			child.HeadComment = commentOf([]string{"Inferred: a → b, # and: so on. ", "second"}[:1+r.IntN(2)])
		}
		n.Content = append(n.Content, child)
	}
	return n
}

func TestPlainYAMLEqualsLibrary(t *testing.T) {
	r, plain := rand.New(rand.NewPCG(testseed.Get(t), 0)), 0
	for range 2000 {
		doc := randomNode(r, 0)
		got, ok := plainYAML(doc)
		if !ok {
			continue
		}
		plain++
		if want, err := libraryYAML(doc); err != nil || string(got) != string(want) {
			t.Fatalf("got:\n%s\nlibrary (%v):\n%s", got, err, want)
		}
	}
	if plain < 500 {
		t.Errorf("only %d documents were plain", plain)
	}
}

func TestSimpleLabelsAreValid(t *testing.T) {
	r, parts := rand.New(rand.NewPCG(testseed.Get(t), 0)), []string{"a", "io", "Z", "0", ".", "-", "_", "/", " ", strings.Repeat("x", 61)}
	for range 20_000 {
		s := ""
		for range r.IntN(6) {
			s += parts[r.IntN(len(parts))]
		}
		if isSimpleKey(s) && content.IsLabelKey(s) != nil || isSimpleName(s) && content.IsLabelValue(s) != nil {
			t.Fatalf("%q is not checked, and not valid", s)
		}
	}
}
