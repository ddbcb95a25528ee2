//go:build stories && upgrade

package story

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/fstest"
	"time"
)

// A recording is one play of a story without its laws.
type recording struct {
	result
	outcomes []outcome
	pace     pace
	folder   fstest.MapFS // the policy files at the end
}

// A source returns the steps of a story. It may look at the outcomes so far.
type source func(r *recording) script

// stepsOf is the source of a fixed story.
func stepsOf(s story) source {
	return func(*recording) script {
		return func(_ *player, take func(...string)) { take(s.steps...) }
	}
}

// record plays a story with some programs, beginning with some policy files.
func record(s story, steps source, with programs, folder fstest.MapFS) *recording {
	r, p := &recording{pace: pace{denied: map[call]verdict{}}}, newPlayer(with)
	turns, commands, idle := 0, 0, 0
	p.witness = func(step string) {
		o := p.outcomeOf(step, turns, commands)
		o.isIdle = p.idleFollows > idle
		r.outcomes = append(r.outcomes, o)
		r.pace.note(o, time.Now())
		turns, commands, idle = len(p.past), len(p.typed), p.idleFollows
	}

	r.result = p.perform(s, func(p *player, take func(...string)) {
		dir := filepath.Join(p.dir, folderName)
		if len(folder) > 0 {
			must(os.CopyFS(dir, folder))
		}
		steps(r)(p, func(steps ...string) {
			for _, step := range filter(steps, isComparable) {
				r.pace.await(step)
				take(step)
			}
		})
		r.folder = readFolder(dir)
	})
	return r
}

// isComparable reports whether two releases have to agree on a step. What traffic in flight teaches depends on timing, and
// the prompts of a terminal are for people. The steps that lose protection follow an alert that releases before v0.9.0 lack.
func isComparable(step string) bool {
	name, _, _ := strings.Cut(step, " ")
	return !slices.Contains([]string{"keep-calling", "attend", "replace-weaker"}, name) && !strings.HasPrefix(name, "lose")
}

// outcomeOf returns what has happened since the player had some number of turns and of commands.
func (p *player) outcomeOf(step string, turns, commands int) outcome {
	o := outcome{step: step, sent: map[call]bool{}, matrix: p.now}
	for _, c := range p.typed[commands:] {
		if c.preview != nil {
			o.commands = append(o.commands, typedCommand{append(slices.Clone(c.words), "--dry-run"), c.preview})
		}
		o.commands = append(o.commands, c)
	}
	for _, t := range p.past[turns:] {
		maps.Copy(o.sent, t.unattended)
		maps.Copy(o.sent, t.sent)
	}
	if len(o.commands) > 0 {
		o.alerts = p.terminal.listedAlerts()
	}
	for _, s := range p.running() {
		hasCalls := slices.ContainsFunc(sortedCalls(p.everPassed), func(x call) bool { return x.touches(s.id) })
		if p.team && len(s.pods) > 0 && !hasCalls {
			o.silent = append(o.silent, s.id)
		}
		for _, pod := range s.pods {
			o.pods = append(o.pods, pod.name)
		}
	}
	return o
}

func (h *host) listedAlerts() (alerts []listedAlert) {
	_ = h.request("/v1/alerts", nil, &alerts) // without a daemon, nothing is excused
	return alerts
}

// readFolder returns the files of a folder, or none if it does not exist.
func readFolder(dir string) fstest.MapFS {
	files := fstest.MapFS{}
	if _, err := os.Stat(dir); err != nil {
		return files
	}
	must(fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = &fstest.MapFile{Data: data}
		return err
	}))
	return files
}

// playable returns the story that the recorded release can play, which ends before a mishap. No script for that release has a
// step that needs a command, a flag or an output of a later one.
func (r *recording) playable() (s story, refused []string) {
	s = r.story
	s.steps = nil
	for _, o := range r.outcomes[:min(len(r.outcomes), len(r.story.steps))] {
		isUnknown := slices.ContainsFunc(o.commands, func(c typedCommand) bool { return c.code == exitUsage })
		if isUnknown || o.isIdle {
			refused = append(refused, o.step)
		} else {
			s.steps = append(s.steps, o.step)
		}
	}
	return s, refused
}

// repeat is the source of the same steps for another release. A printed command that was followed stays the same, because
// the advice of that release may differ. So does a chosen alert, because that release may list further ones.
func (r *recording) repeat(other *recording) script {
	return func(p *player, take func(...string)) {
		for i, step := range r.story.steps {
			if strings.HasPrefix(step, "follow ") || choosesAlert(step) && len(r.outcomes[i].commands) > 0 {
				other.pace.await(step)
				step = r.followed(i, other, p.terminal.listedAlerts())
			}
			take(step)
		}
	}
}

// followed returns a step that runs the command of the ith step, with the other play's numbers of changes and IDs of alerts.
func (r *recording) followed(i int, other *recording, otherAlerts []listedAlert) string {
	typed := filter(r.outcomes[i].commands, func(c typedCommand) bool { return !isPreviewIn(r.outcomes[i], c) })
	if len(typed) == 0 {
		return "follow nothing 0"
	}

	words := slices.Clone(typed[0].words)
	own, others := r.changes(), other.changes()
	for k, word := range words {
		if n := slices.Index(own[:min(len(own), len(others))], word); n >= 0 {
			words[k] = others[n]
		} else {
			words[k] = standInID(word, r.outcomes[i].alerts, otherAlerts)
		}
	}
	return "bulkhead " + strings.Join(words, " ")
}

func isPreviewIn(o outcome, c typedCommand) bool {
	return slices.ContainsFunc(o.commands, func(other typedCommand) bool { return other.preview == c.command })
}

// changes returns the numbers of all changes that commands have reported.
func (r *recording) changes() (numbers []string) {
	for _, o := range r.outcomes {
		for _, c := range o.commands {
			numbers = append(numbers, namesOf(c.changes(), func(n int) string { return fmt.Sprint(n) })...)
		}
	}
	return numbers
}

// onNewHost returns a story that deploys the same services where nothing is stored, and applies the folder. Jobs run before
// and after that.
func (r *recording) onNewHost() story {
	s := r.story
	s.steps = filter(s.steps, func(step string) bool { return strings.HasPrefix(step, "deploy ") })
	jobs := filter(s.application().services, func(x *service) bool { return x.job })

	s.steps = append(s.steps, "script policy apply -f "+folderName+" --yes")
	s.steps = append(s.steps, namesOf(jobs, func(x *service) string { return "restart " + x.id })...)
	return s
}

func (p *pace) await(step string) { time.Sleep(time.Until(p.due(step))) }
