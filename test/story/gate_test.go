package story

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// The seeds of the generated stories that each run plays, and their platforms.
var fixedSeeds = map[uint64]string{1: "compose", 2: "compose-folder", 3: "cni", 4: "cni", 6: "kubernetes", 9: "dockerd"}

// seedPrefix begins the name of a generated story.
const seedPrefix = "seed-"

// everydayStories names the fixed stories that `make test` plays. They cover each platform that starts quickly.
var everydayStories = []string{
	"alias-moves", "call-recurs-after-crash", "close-node", "deny-during-partition", "nri",
	"release-needs-resolver-cni", "rename-in-closed-project", "seed-2", "undo-of-alert", "way-out",
}

// TestStories plays a generated story, and some that once broke a law.
func TestStories(t *testing.T) {
	roottest.Need(t)
	everyday, _ := splitStories(t)
	playAll(t, everyday)
}

// TestMoreStories plays the other fixed stories. The Makefile selects it by name.
func TestMoreStories(t *testing.T) {
	roottest.Need(t)
	_, others := splitStories(t)
	playAll(t, others)
}

// splitStories divides the fixed stories of the platforms that start quickly.
func splitStories(t *testing.T) (everyday, others map[string]func() result) {
	everyday, others = map[string]func() result{}, fixedStories(t, false)
	for _, name := range everydayStories {
		if others[name] == nil {
			t.Fatalf("everydayStories: %s is no fixed story of a platform that starts quickly; name another", name)
		}
		everyday[name] = others[name]
		delete(others, name)
	}
	return everyday, others
}

// fixedStories returns the stories for the slow platforms, or for the others, by name.
func fixedStories(t *testing.T, slow bool) map[string]func() result {
	stories := map[string]func() result{}
	for seed, platform := range fixedSeeds {
		if platforms[platform].slow == slow {
			stories[fmt.Sprint(seedPrefix, seed)] = func() result { return generate(seed, platform) }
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

// playAll requires that no story fails.
func playAll(t *testing.T, stories map[string]func() result) {
	for _, name := range slices.Sorted(maps.Keys(stories)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := stories[name]()
			t.Logf("\n%v", r)
			if r.failure != nil || r.mishap != nil {
				t.Fail()
			}
			if r.idleFollows > 0 && !strings.HasPrefix(name, seedPrefix) {
				t.Error("the story follows a command that was not printed, so it no longer tests what it was written for")
			}
			if _, err := parseStory(r.story.String()); err != nil {
				t.Errorf("the story cannot be played again: %v", err)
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
