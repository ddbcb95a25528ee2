package story

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// On a terminal, protect asks for what a script gives as flags. It prints no JSON there, so the laws see such a run as a
// command that says nothing about its effect. law_plan.go compares it with a script instead.

var confirmation = regexp.MustCompile(`\[y/N.*\] $`)

// prompts are the questions of protect, and what a user who agrees types. $1 is the first choice.
var prompts = []struct {
	pattern *regexp.Regexp
	answer  string
}{
	{confirmation, "y"},
	{regexp.MustCompile(`\[L\]ater: $`), "a"},
	{regexp.MustCompile(`\(called by .*\): $`), "outside"},
	{regexp.MustCompile(`Type ([\w-]+).*: $`), "$1"},
}

// A typist reads the output of a command, and answers its prompts.
type typist struct {
	screen   bytes.Buffer
	keyboard *os.File
	prefers  string // among the choices of a question; with "", every answer is an empty line
	answers  int

	beforeConfirming func()
}

func (u *typist) Write(text []byte) (int, error) {
	u.screen.Write(text)
	screen := u.screen.String()
	line := screen[strings.LastIndex(screen, "\n")+1:]
	for _, prompt := range prompts {
		found := prompt.pattern.FindString(line)
		if found == "" {
			continue
		}

		if prompt.pattern == confirmation {
			u.beforeConfirming()
		}
		answer := prompt.pattern.ReplaceAllString(found, prompt.answer)
		if u.prefers == "" || prompt.answer == "$1" && mentions(found, u.prefers) {
			answer = u.prefers
		}
		u.answers++
		fmt.Fprintln(&u.screen, answer)
		_, err := fmt.Fprintln(u.keyboard, answer)
		return len(text), err
	}
	return len(text), nil
}

// openTerminal returns the two ends of a new pseudoterminal.
func openTerminal() (keyboard, tty *os.File) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	fd := int(keyboard.Fd())
	must(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	must(err)
	tty, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	return keyboard, tty
}

// attend runs protect on a terminal: once without an answer, and then until it changes nothing.
func (p *player) attend(args []string) {
	if p.folder || p.team || p.partitioned {
		return
	}
	project := args[0]

	t := p.attendOnce(project, "")
	p.checkLaw(2, func(k *checker) {
		k.require(t, "unconfirmed", t.before.same(t.after), "%v and the modes of %v changed without an answer",
			t.before.changed(t.after), t.before.changedModes(t.after))
	})

	for round, former := 1, ""; former != p.terminal.intent(); round++ {
		former = p.terminal.intent()
		t = p.attendOnce(project, args[1])
		p.checkLaw(6, func(k *checker) {
			k.require(t, "ends", round < maxRounds, "protect still takes steps after %d runs", round)
		})
		p.checkLaw(2, func(k *checker) { k.openingsAreShown(t) })
	}

	script := p.execute(p.scriptFor(project)...)
	p.checkLaw(6, func(k *checker) {
		patches := filter(script.Steps, k.isOnlyPatch)
		k.require(t, "asks-in-vain", strings.Count(t.command.stdout, "[y/N") <= len(patches), "the user has confirmed a change, and nothing has changed")
		k.require(t, "terminal-ends-early", len(script.Steps) == len(patches), "the terminal is done, but a script would go on:\n%s", p.planOf(script, false))
	})
}

// attendOnce runs protect as a turn.
func (p *player) attendOnce(project, prefers string) *turn {
	keyboard, tty := openTerminal()
	defer keyboard.Close()
	defer tty.Close()

	// The script plans while the terminal waits for its first confirmation, so both start from the same state.
	both := &twoWays{project: project, prefers: prefers}
	p.interjections = make(chan func())
	u := &typist{keyboard: keyboard, prefers: prefers, beforeConfirming: func() { p.interject(func() { p.planAsScript(both) }) }}
	t := p.change("attend", func(t *turn) {
		both.before = p.terminal.policySpecs()
		t.command = p.executeWith([]string{"protect", "-n", project}, func(cmd *exec.Cmd) { cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, u, u })
		t.command.verb, t.command.stdout = "attend", u.screen.String()
		p.note("  # %s", strings.ReplaceAll(strings.TrimSpace(u.screen.String()), "\n", "\n  # "))
	})

	if u.answers > 0 && prefers != "" { // the numbers of its changes are not known
		p.undoable, p.generations, p.changed = nil, nil, true
		clear(p.blocked)
		clear(p.stoppedIn)
	}
	if prefers != "" {
		p.compareWithScript(t, both)
	}
	return t
}

// interject lets the player do something while it waits for a command. It is called from the goroutine of the output.
func (p *player) interject(do func()) {
	done := make(chan struct{})
	p.interjections <- func() {
		defer close(done)
		do()
	}
	<-done
}

// openingsAreShown requires that the screen names the services of each call that a run has opened.
func (k *checker) openingsAreShown(t *turn) {
	isOmitted := func(end string) bool { return isService(end) && !mentions(t.command.stdout, end) }
	for _, x := range t.before.changed(t.after) {
		if t.before.verdicts[x].passes == no && t.after.verdicts[x].passes == yes {
			k.require(t, "opens-"+k.kindOf(x), !slices.ContainsFunc([]string{x.client, x.server}, isOmitted), "%v was blocked and passes now", x)
		}
	}
}
