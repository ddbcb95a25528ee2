//go:build stories && upgrade

package story

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
)

var playsPerDifference = flag.Int("plays", 3, "limit of the plays of this release that show whether a difference is due to timing")

// maxAttempts limits the search for the steps that the previous release can take.
const maxAttempts = 5

// Two releases are the previous one, in BULKHEAD_OLD_BIN, and the checkout's.
type twoReleases struct {
	previous, current string // the folders of their programs
	allowed           []*correction

	mu     sync.Mutex
	counts map[string]int // for the summary
}

// TestReleasesAgree is law 17: the previous release gives the same exit codes, JSON values and matrix, apart from the listed
// corrections.
func TestReleasesAgree(t *testing.T) {
	roottest.Need(t)
	r := newTwoReleases(t)
	apiServers.max = *workers

	if *storyFile != "" {
		s := readStory(t, *storyFile)
		r.check(t, s, stepsOf(s), r.pairings()[:1])
		return
	}
	t.Run("scripts", func(t *testing.T) { r.checkFiles(t, "testdata/scripts", r.pairings()) })
	t.Run("fixed", func(t *testing.T) { r.checkFiles(t, "testdata", r.pairings()[:1]) })
	t.Run("generated", r.checkGenerated)
}

func newTwoReleases(t *testing.T) *twoReleases {
	r := &twoReleases{previous: os.Getenv("BULKHEAD_OLD_BIN"), current: os.Getenv("BULKHEAD_BIN"), counts: map[string]int{}}
	if r.previous == "" {
		t.Fatal("BULKHEAD_OLD_BIN is not set; run: make compare")
	}

	var b buildInfo
	out, err := exec.Command(filepath.Join(r.previous, "bulkhead"), "version", "-o", "json").Output()
	if err := cmp.Or(err, json.Unmarshal(out, &b)); err != nil {
		t.Fatalf("version of %s: %v", r.previous, err)
	}
	r.allowed = correctionsAfter(b)

	t.Cleanup(func() {
		if len(r.counts) == 0 && *storyFile != "" {
			t.Error("nothing was compared; pass STORY without RUN")
		}
		for _, name := range slices.Sorted(maps.Keys(r.counts)) {
			fmt.Printf("%6d %s\n", r.counts[name], name)
		}
	})
	return r
}

func (r *twoReleases) count(name string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[name] += n
}

// A pairing is what replaces the previous release.
type pairing struct {
	name string
	programs
}

// pairings returns this release, and then the two states during an upgrade.
func (r *twoReleases) pairings() []pairing {
	return []pairing{
		{"upgraded", programsIn(r.current)},
		{"new-tool", programs{tool: r.current, hosts: r.previous}},
		{"new-daemon", programs{tool: r.previous, hosts: r.current}},
	}
}

func (r *twoReleases) checkFiles(t *testing.T, dir string, pairings []pairing) {
	paths, err := filepath.Glob(dir + "/*.story")
	if err != nil || len(paths) == 0 {
		t.Fatalf("%s has no stories: %v", dir, err)
	}
	for _, path := range paths {
		s := readStory(t, path)
		if !slices.Contains(platformNames(*only), s.platform) {
			continue
		}
		t.Run(strings.TrimSuffix(filepath.Base(path), ".story"), func(t *testing.T) {
			t.Parallel()
			r.check(t, s, stepsOf(s), pairings)
		})
	}
}

// checkGenerated draws stories while the previous release plays them.
func (r *twoReleases) checkGenerated(t *testing.T) {
	on, first, end := platformNames(*only), testseed.Get(t), time.Now().Add(*budget)
	if err := checkPlatforms(on...); err != nil {
		t.Fatal(err)
	}

	var wg sync.WaitGroup
	for worker := range *workers {
		wg.Go(func() {
			for seed := first + uint64(worker); time.Now().Before(end); seed += uint64(*workers) {
				t.Run(fmt.Sprint(seedPrefix, seed), func(t *testing.T) {
					s, draw := drawStory(seed, drawPlatform(seed, on))
					r.check(t, s, func(*recording) script { return draw }, r.pairings()[:1])
				})
			}
		})
	}
	wg.Wait()
}

// check compares one story, and then the folder that the previous release has written in it on a new host.
func (r *twoReleases) check(t *testing.T, s story, steps source, pairings []pairing) {
	want := r.playPrevious(t, s, steps, nil)
	for _, with := range pairings {
		t.Run(with.name, func(t *testing.T) { r.require(t, want, with.programs, nil) })
	}

	if len(want.folder) > 0 {
		t.Run("new-host", func(t *testing.T) {
			s := want.onNewHost()
			r.require(t, r.playPrevious(t, s, stepsOf(s), want.folder), programsIn(r.current), want.folder)
		})
	}
}

// playPrevious records the previous release, without the steps that it cannot take.
func (r *twoReleases) playPrevious(t *testing.T, s story, steps source, folder fstest.MapFS) *recording {
	hadMishap := false
	for attempt := 1; ; attempt++ {
		played := record(s, steps, programsIn(r.previous), folder)
		playable, refused := played.playable()
		switch {
		case played.mishap == nil && len(refused) == 0:
			return played
		case attempt == maxAttempts:
			t.Fatalf("the previous release cannot play the story:\n%v", played.result)
		case len(played.outcomes) == 0 && s.kernel != "":
			t.Logf("the story has the running kernel, because the previous release cannot simulate %s: %v", s.kernel, played.mishap)
			s.kernel = ""
			continue
		case len(played.outcomes) == 0 && hadMishap:
			t.Fatalf("the previous release cannot begin the story:\n%v", played.result)
		case played.mishap != nil && !hadMishap: // it may be due to timing
			t.Logf("the previous release plays again after a mishap: %v", played.mishap)
			hadMishap = true
			continue
		case played.mishap != nil:
			t.Logf("the story ends early, because the previous release cannot continue: %v", played.mishap)
			r.count("stories that the previous release cannot finish", 1)
		}

		if len(refused) > 0 {
			t.Logf("the previous release lacks these steps: %q", refused)
			r.count("steps that the previous release lacks", len(refused))
		}
		s, steps = playable, stepsOf(playable)
	}
}

// require fails for each unlisted difference that timing does not explain.
func (r *twoReleases) require(t *testing.T, want *recording, with programs, folder fstest.MapFS) {
	got, c := r.playCurrent(want, with, folder)
	r.count("plays", 1)
	r.count("steps", len(want.outcomes))
	r.count("steps that were compared", c.steps)
	for x := range c.corrected {
		r.count(fmt.Sprintf("plays with a correction: %s: %.60s", x.commands, x.result), 1)
	}

	recurring, excused := r.persisting(c.unlisted, want, got, with, folder)
	for _, line := range excused {
		t.Log(line)
		r.count("differences that are due to timing", 1)
	}

	if verbose {
		t.Logf("the previous release:\n%v\n\nthis one:\n%v", want.result, got.result)
	}
	if len(recurring) > 0 {
		file := strings.ReplaceAll(t.Name(), "/", "_") + ".story"
		path := (&exploration{T: t}).save(file, want.story.String())
		t.Errorf("%s\nRepair each difference, or list it in corrections.go. The steps are in %s", summarize(recurring), path)
	}
}

// persisting plays a story again until timing explains the differences of its first plays, and returns the others and what it
// has excused. The previous release plays more often: that can only show further results of its own, whereas each play of this
// release is a chance for an intermittent error to pass.
func (r *twoReleases) persisting(list []difference, want, got *recording, with programs, folder fstest.MapFS) ([]difference, []string) {
	all := plays{previous: [][]outcome{want.outcomes}, current: [][]outcome{got.outcomes}, allowed: r.allowed}
	for len(list) > 0 && len(all.previous) < 2**playsPerDifference-1 {
		again := record(want.story, stepsOf(want.story), programsIn(r.previous), folder)
		all.previous = append(all.previous, again.outcomes)
		list = all.persisting(list)

		if len(list) > 0 && len(all.current) < *playsPerDifference {
			if again.mishap != nil {
				again = want
			}
			all.current = append(all.current, record(again.story, again.repeat, with, folder).outcomes)
			list = all.persisting(list)
		}
	}
	return list, all.excused
}

// playCurrent repeats a recording with other programs, and compares the two.
func (r *twoReleases) playCurrent(want *recording, with programs, folder fstest.MapFS) (*recording, comparison) {
	got := record(want.story, want.repeat, with, folder)
	c := compare(want.outcomes, got.outcomes, r.allowed)
	if next := len(got.outcomes); got.mishap != nil && !c.diverged {
		d := difference{number: next + 1, step: want.outcomes[next].step, subject: ofMishap, got: got.mishap.Error()}
		c.unlisted = append(c.unlisted, d)
	}
	return got, c
}
