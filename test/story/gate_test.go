package story

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

var update = flag.Bool("update", false, "rewrite "+knownFile+" from the stories that fail")

// knownFile lists the stories that still fail, each with the signature of its failure.
const knownFile = "testdata/known.txt"

const knownHeader = `# Stories that break a law because of a fault that is not fixed yet: NAME SIGNATURE. A story that is listed must fail in
# exactly that way. After a fix, remove its line, or run the test with -update.
`

// The seeds of the generated stories that each run plays, and their platforms.
var fixedSeeds = map[uint64]string{1: "compose", 3: "cni", 4: "cni", 6: "kubernetes", 7: "folder", 9: "dockerd"}

// TestStories plays the stories that once broke a law, and some generated ones.
func TestStories(t *testing.T) {
	roottest.Need(t)
	playAll(t, fixedStories(t, false))
}

// fixedStories returns the stories for the slow platforms, or for the others, by name.
func fixedStories(t *testing.T, slow bool) map[string]func() result {
	stories := map[string]func() result{}
	for seed, platform := range fixedSeeds {
		if platforms[platform].slow == slow {
			stories[fmt.Sprint("seed-", seed)] = func() result { return generate(seed, platform) }
		}
	}

	paths, err := filepath.Glob("testdata/*.story")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if s := readStory(t, path); platforms[s.platform].slow == slow {
			stories[strings.TrimSuffix(filepath.Base(path), ".story")] = func() result { return play(s) }
		}
	}
	return stories
}

// playAll requires that exactly the known stories fail.
func playAll(t *testing.T, stories map[string]func() result) {
	known := readKnown(t)
	var mu sync.Mutex
	failing := maps.Clone(known)
	if *update {
		t.Cleanup(func() { writeKnown(t, failing) })
	}

	for _, name := range slices.Sorted(maps.Keys(stories)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, got := stories[name](), ""
			mu.Lock()
			delete(failing, name)
			if r.failure != nil {
				got = r.failure.signature()
				failing[name] = got
			}
			mu.Unlock()

			switch want := known[name]; {
			case r.mishap != nil:
				t.Errorf("\n%v", r)
			case got == want || *update:
				t.Logf("\n%v", r)
			case got == "":
				t.Errorf("got no failure, want %s; if the fault is fixed, remove the story from %s", want, knownFile)
			default:
				t.Errorf("\n%v", r)
			}
		})
	}
}

func readStory(t *testing.T, path string) story {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := parseStory(string(text))
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return s
}

// readKnown returns the signatures of the known failures, by story. Without the file there are none.
func readKnown(t *testing.T) map[string]string {
	text, err := os.ReadFile(knownFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	known := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, signature, ok := strings.Cut(strings.TrimSpace(line), " "); ok && name != "#" {
			known[name] = signature
		}
	}
	return known
}

func writeKnown(t *testing.T, known map[string]string) {
	text := knownHeader
	for _, name := range slices.Sorted(maps.Keys(known)) {
		text += name + " " + known[name] + "\n"
	}
	err := os.WriteFile(knownFile, []byte(text), 0o644)
	if len(known) == 0 {
		err = os.Remove(knownFile)
	}
	if err != nil {
		t.Error(err)
	}
}
