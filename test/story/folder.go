package story

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// folderName is the folder to which commands write, on a platform that has one.
const folderName = "policies"

// out returns the flag that makes a command write to the folder, on a platform that has one.
func (w *world) out() string {
	if w.folder {
		return " --out " + folderName
	}
	return ""
}

// files returns the paths of the policies in the folder.
func (w *world) files() []string {
	paths, err := filepath.Glob(filepath.Join(w.dir, folderName, "*.yaml"))
	must(err)
	return paths
}

// addToFolder writes a policy to a file of its own.
func (w *world) addToFolder(o object) {
	text, err := yaml.Marshal(o)
	must(err)
	writeFile(filepath.Join(w.dir, folderName, fmt.Sprint(o["metadata"].(object)["name"], ".yaml")), text)
}

// commit applies the folder after the command of a turn, on a platform that has one.
func (p *player) commit(t *turn) {
	switch {
	case !p.folder:
	case p.kubernetes:
		p.engine.(*cluster).commit(p.betweenFiles)
	default:
		p.applyFolder(t)
	}
}

// A folderCommit is the activation of a host's folder.
type folderCommit struct {
	unconfirmed *command   // the first attempt to apply it; nil if it is empty or unchanged
	commands    []*command // that had to succeed
	left        []string   // the policies that are no longer in the files, as NAMESPACE/NAME

	blocksUnidentified bool // it may have blocked the call of an unidentified client
}

// applyFolder applies the folder of a host if it has changed, and then runs the deletions that the turn's command has
// printed. It adds --yes only after a refusal, as a user would.
func (p *player) applyFolder(t *turn) {
	current := map[string]string{}
	for _, file := range p.files() {
		for _, o := range readObjects(file) {
			meta := o["metadata"].(object)
			namespace, _ := meta["namespace"].(string)
			current[path.Join(namespace, meta["name"].(string))] += string(toJSON(o))
		}
	}
	changed := !maps.Equal(current, p.appliedFiles)
	t.commit = &folderCommit{left: filter(slices.Sorted(maps.Keys(p.appliedFiles)), func(name string) bool { return current[name] == "" })}
	p.appliedFiles = current
	if changed {
		p.commits++
		replaceDir(p.copyOfCommit(p.commits), filepath.Join(p.dir, folderName))
	}

	run := func(words ...string) *command {
		c := p.execute(words...)
		p.noteCommand(words, c)
		return c
	}
	if changed && len(current) > 0 {
		before := p.unidentifiedVerdicts()
		c := run("policy", "apply", "-f", folderName)
		t.commit.unconfirmed = c
		if c.code == exitRefused {
			c = run("policy", "apply", "-f", folderName, "--yes")
		}
		t.commit.commands = append(t.commit.commands, c)
		t.commit.blocksUnidentified = mayBlock(p.unidentified, before, p.unidentifiedVerdicts())
	}
	if t.command != nil {
		for _, line := range t.command.deletions() {
			t.commit.commands = append(t.commit.commands, run(argumentsOf(line)...))
		}
	}
}

func (p *player) copyOfCommit(number int) string {
	return filepath.Join(p.dir, fmt.Sprint("commit", number))
}

// revert restores the files of a host from before their last change, and applies them. Nothing deletes the policies that
// the change has added.
func (p *player) revert([]string) {
	if p.commits < 2 {
		return
	}
	replaceDir(filepath.Join(p.dir, folderName), p.copyOfCommit(p.commits-1))

	p.change("revert", func(t *turn) {
		t.rewrites = true
		p.applyFolder(t)
		t.commit.left = nil
	})
}

// draft writes a temporary rule for a call, and denies the call before the folder is applied.
func (p *player) draft(args []string) {
	x := parseCall(args)
	if !p.folder || p.kubernetes || !slices.Contains(p.calls(), x) {
		return
	}
	former := filepath.Join(p.dir, "before-draft")
	must(os.MkdirAll(filepath.Join(p.dir, folderName), 0o755))
	replaceDir(former, filepath.Join(p.dir, folderName))

	allow := strings.Fields("allow " + x.String() + " --for 2h --yes" + p.out())
	deny := "deny " + x.String() + p.out()
	p.noteCommand(allow, p.execute(allow...))

	// The denial of a name is refused as a whole if no rule can stop the call. The user then discards the draft, whose
	// gains would otherwise count as those of the denial.
	if x.byName() {
		if c := p.execute(strings.Fields(deny + " --dry-run")...); len(c.Obstacles) > 0 && len(c.Edits) == 0 {
			p.note("  # the draft is discarded")
			replaceDir(filepath.Join(p.dir, folderName), former)
		}
	}
	p.run(strings.Fields(deny), false)
}

// replaceDir makes a directory a copy of another.
func replaceDir(dir, source string) {
	must(os.RemoveAll(dir))
	must(os.CopyFS(dir, os.DirFS(source)))
}

// deletions returns the printed commands that delete the policies which a command has removed from the files.
func (c *command) deletions() []string {
	lines := append(namesOf(c.Steps, func(s protectStep) string { return s.Delete }), c.Delete)
	return filter(lines, func(line string) bool { return line != "" })
}

// folderApplies is the part of law 5 about the commands that activate the folder of a host. They leave no policy that
// the files have lost, and ask for confirmation only if a call that has passed may now be blocked.
func (k *checker) folderApplies(t *turn) {
	if t.commit == nil {
		return
	}
	for _, c := range t.commit.commands {
		k.require(t, "folder-applies", c.code == 0, "%s: got %s", c.verb, c.outcome())
	}

	var active []struct{ Namespace, Name string }
	k.terminal.get("/v1/policies", &active)
	for _, p := range active {
		name := path.Join(p.Namespace, p.Name)
		k.require(t, "folder-deletes", !slices.Contains(t.commit.left, name), "%s has left the files, and is still active", name)
	}

	mayBreak := t.commit.blocksUnidentified || mayBlock(sortedCalls(k.everPassed), t.before.verdicts, t.after.verdicts)
	if c := t.commit.unconfirmed; c != nil {
		k.require(t, "folder-needs-no-confirmation", c.code == 0 || mayBreak, "no call is blocked, but got %s", c.outcome())
	}
}

// mayBlock reports whether a change may have blocked one of some calls.
func mayBlock(calls []call, before, after map[call]verdict) bool {
	return slices.ContainsFunc(calls, func(x call) bool { return before[x].passes != no && after[x].passes != yes })
}
