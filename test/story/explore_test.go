//go:build stories

package story

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

var (
	budget     = flag.Duration("budget", 0, "begin new stories for this long, such as 30s or 10m (default: one story)")
	shrinkTime = flag.Duration("shrink", 2*time.Minute, "shrink each new failure for at most this long")
	workers    = flag.Int("workers", 3, "stories to play concurrently")
	only       = flag.String("platforms", "", "platforms to draw from, separated by commas (default: all)")
	skip       = flag.String("skip", "", "checks, or laws such as law12, to leave out, separated by commas, so that a frequent fault hides no other")
	favour     = flag.String("favour", "", "events and commands to draw more often, separated by commas")
	storyFile  = flag.String("story", "", "play this file instead of generated stories")
	foundDir   = flag.String("found", "../../.cache/stories", "folder for the stories that fail")
)

// An exploration plays the stories of consecutive seeds.
type exploration struct {
	*testing.T
	on  []string
	end time.Time

	mu       sync.Mutex
	next     uint64
	report   *report
	reported map[string]bool // signatures that were shrunk already
	findings []string        // the text of each failure, which is printed last
}

func TestExplore(t *testing.T) {
	roottest.Need(t)
	skippedChecks, favoured = listOf(*skip), listOf(*favour)
	if *storyFile != "" {
		playFile(t, *storyFile)
		return
	}

	e := &exploration{T: t, on: platformNames(*only), end: time.Now().Add(*budget), next: testseed.Get(t), report: newReport(), reported: map[string]bool{}}
	if err := errors.Join(checkPlatforms(e.on...), checkChoices("event or command", drawnActions(), favoured...)); err != nil {
		t.Fatal(err)
	}
	defer func() {
		for _, text := range e.findings {
			t.Error(text)
		}
	}()
	if *budget == 0 {
		fmt.Println(e.explore(e.on))
		return
	}

	apiServers.max = *workers
	var wg sync.WaitGroup
	for range *workers {
		wg.Go(func() {
			for time.Now().Before(e.end) {
				e.explore(e.on)
			}
		})
	}
	wg.Wait()
	summary, pairs := e.report.neverMet(e.on)
	fmt.Printf("%s%s; see %s\n", e.report.text(e.on), summary, e.save("pairs.txt", pairs))
}

// save writes a file to the folder of the results, and returns its path.
func (e *exploration) save(name, text string) string {
	path, _ := filepath.Abs(filepath.Join(*foundDir, name)) // the working directory exists
	if err := errors.Join(os.MkdirAll(*foundDir, 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		e.Error(err)
	}
	return path
}

// TestSlowStories is like TestStories, for the platforms that need an API server or dockerd.
func TestSlowStories(t *testing.T) {
	roottest.Need(t)
	apiServers.max = 3 // these stories mostly wait
	playAll(t, fixedStories(t, true))
}

func playFile(t *testing.T, path string) {
	r := play(readStory(t, path))
	if r.failure != nil && flagIsSet("shrink") {
		r = shrink(r, time.Now().Add(*shrinkTime), play)
		fmt.Println(r.story)
	}
	fmt.Println(r)
	if r.failure != nil || r.mishap != nil {
		t.Fail()
	}
}

func flagIsSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}

// explore plays the next story. If it fails, it is saved. The first to fail in its way is also shrunk and printed.
func (e *exploration) explore(on []string) result {
	e.mu.Lock()
	seed := e.next
	e.next++
	e.mu.Unlock()

	r := generate(seed, drawPlatform(seed, on))
	e.Logf("seed %d on %s: %d steps, %d of which changed something", seed, r.story.platform, r.counts["steps"], r.counts["steps that changed something"])
	name := "mishap"
	if r.failure != nil {
		name = r.failure.signature()
	}

	e.mu.Lock()
	e.report.add(r)
	isNew := !e.reported[name]
	e.reported[name] = r.failure != nil
	e.mu.Unlock()
	if r.failure == nil && r.mishap == nil {
		return r
	}

	found, remark := r, "not shrunk"
	if r.failure != nil && isNew {
		deadline := time.Now().Add(*shrinkTime)
		if found, remark = shrink(r, deadline, play), "shrunk"; time.Now().After(deadline) {
			remark = "shrunk until the time ran out"
		}
	}
	file := fmt.Sprint(strings.ReplaceAll(name, "/", "_"), "-", seed, ".story")
	path := e.save(file, fmt.Sprintf("# %s\n%s\n# %s\n", remark, found.story, strings.ReplaceAll(found.String(), "\n", "\n# ")))
	e.Logf("seed %d fails: %s", seed, path)

	text := fmt.Sprintf("%s again: make stories STORY=%s", name, path)
	if isNew {
		text = fmt.Sprintf("%s:\n%v\nto play it again: make stories STORY=%s\nto shrink it further, add FLAGS=-shrink=10m\n"+
			"to generate it again: make stories BUDGET=0 SEED=%d PLATFORMS=%s%s", remark, found, path, seed, r.story.platform, generatorFlags())
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.findings = append(e.findings, text)
	return r
}

// generatorFlags returns the argument of make for the flags that change the story of a seed, if any is set.
func generatorFlags() string {
	var set []string
	for _, name := range filter([]string{"favour", "skip"}, flagIsSet) {
		set = append(set, fmt.Sprintf("-%s=%v", name, flag.Lookup(name).Value))
	}
	if len(set) == 0 {
		return ""
	}
	return fmt.Sprintf(" FLAGS='%s'", strings.Join(set, " "))
}

// listOf splits a list with commas.
func listOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

// drawPlatform returns one of some platforms.
func drawPlatform(seed uint64, names []string) string {
	var weights []int
	for _, name := range names {
		weights = append(weights, platforms[name].weight)
	}
	return names[dice{rand.New(rand.NewPCG(seed, 1))}.weighted(weights)]
}

// platformNames returns the platforms of a list with commas, or all.
func platformNames(list string) []string {
	if list != "" {
		return listOf(list)
	}
	return slices.Sorted(maps.Keys(platforms))
}
