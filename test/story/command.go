package story

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The exit codes of bulkhead.
const (
	exitError   = 1
	exitUsage   = 2
	exitRefused = 3
	exitNotYet  = 4
)

// A command is one run of bulkhead.
type command struct {
	verb  string // "allow", "policy apply"
	args  []string
	flags map[string][]string
	fresh bool // an output printed it, and nothing has happened since
	host  *host

	code           int
	stdout, stderr string
	refusal        object // without its preview, if the command has printed nothing else; stdout is then empty
	output
	preview *command // of --dry-run, for commands whose result has no effect

	ended       time.Time
	interrupted map[call]string // the observed calls that were blocked after one of its writes, and that write
}

// output has the fields of all commands that the laws read.
type output struct {
	Effect    *effect
	Edits     []edit
	Edges     []edge
	Calls     []edge   // that a decision is about, whether or not they are recorded
	Subjects  []string // of an alert; a name without a port is a lookup
	Notes     []string
	Warnings  []string
	Undo      string
	Undone    int
	Delete    string
	Obstacles []string
	Commands  []string
	Result    *struct{} // nil unless something was stored

	// Of a preview.
	Breaks       []edge
	Consequences []consequence
	Transient    effect

	Done      bool
	Next      string
	Steps     []protectStep
	Questions []question
	Waits     []wait
	Denials   []edge

	WideQuestions []wideQuestion

	Release releaseReport
}

// wait is a reason why a step, or the answer to a question, is not applied.
type wait struct{ Answer string }

type edit struct{ Namespace, Name string }

type edge struct {
	Client, Server, Protocol string
	Port                     int
	Names                    []string
	Denied                   int
	AppProtocol              string
}

type protectStep struct {
	Action, State, Undo, Patch, Delete string
	Policies                           string // YAML
	Services                           []string
	Effect                             effect
	Risks                              []string
	Rules                              []struct{ Service, Direction, Basis string }
	Consequences                       []consequence
}

type consequence struct {
	Kind string
	Call edge
}

type question struct {
	ID, Service, Answer string
	Ports, Text         string
	Required            bool
	Choices             []choice
}

type choice struct {
	Name, Effect string
	Denies       bool
}

// listedService is a row of protect, exposure or mode.
type listedService struct {
	Name, Service, Stage string
	Blockers, Narrowing  []json.RawMessage
	Egress, Ingress      struct {
		Peers []struct{ Service, Ports string }
	}
}

func (s listedService) name() string { return cmp.Or(s.Name, s.Service) }

var (
	flagsWithValues = []string{"-n", "-f", "-m", "-o", "--accept", "--answer", "--for", "--idle", "--mode", "--out", "--since", "--trial"}
	commandGroups   = []string{"policy", "alerts", "review", "flows"}
	// writers are the commands that change something. All of them take --yes.
	writers = []string{"allow", "deny", "undo", "mode", "protect", "policy apply", "policy delete", "policy promote", "policy rollback",
		"alerts allow", "alerts block", "flows forget"}
)

func parseCommand(words []string) *command {
	c := &command{flags: map[string][]string{}}
	for i := 0; i < len(words); i++ {
		switch word := words[i]; {
		case slices.Contains(flagsWithValues, word) && i+1 < len(words):
			i++
			c.flags[word] = append(c.flags[word], words[i])
		case strings.HasPrefix(word, "-"):
			c.flags[word] = []string{""}
		case c.verb == "":
			c.verb = word
		case slices.Contains(commandGroups, c.verb):
			c.verb += " " + word
		default:
			c.args = append(c.args, word)
		}
	}
	return c
}

func (c *command) has(flag string) bool { return c.flags[flag] != nil }

func (c *command) flag(name string) string { return strings.Join(c.flags[name], ",") }

func (c *command) project() string { return c.flag("-n") }

// subject returns the first argument, or "".
func (c *command) subject() string {
	if len(c.args) == 0 {
		return ""
	}
	return c.args[0]
}

// mode returns the mode that the command sets, or "".
func (c *command) mode() string {
	if n := len(c.args); c.verb == "mode" && n > 0 && slices.Contains([]string{"learn", "alert", "enforce", "default"}, c.args[n-1]) {
		return c.args[n-1]
	}
	return ""
}

// mayEnforce reports whether the command sets modes that may block calls.
func (c *command) mayEnforce() bool {
	return c.mode() == "enforce" || c.mode() == "default" || c.has("--lift")
}

// writes reports whether the command may change something. Only the files of one folder are applied.
func (c *command) writes() bool {
	return c.asksToConfirm() && (!c.has("--out") || c.flag("--out") == folderName)
}

func (c *command) asksToConfirm() bool {
	return slices.Contains(writers, c.verb) && !c.has("--dry-run") && (c.verb != "mode" || c.mode() != "" || c.has("--lift"))
}

func (c *command) allows() bool  { return c.verb == "allow" || c.verb == "alerts allow" }
func (c *command) denies() bool  { return c.verb == "deny" || c.verb == "alerts block" }
func (c *command) decides() bool { return (c.allows() || c.denies()) && c.writes() }

// plainProtect reports whether it is a run of protect that takes the usual steps.
func (c *command) plainProtect() bool {
	return c.verb == "protect" && !slices.ContainsFunc([]string{"--lookups", "--close-node", "--prune", "--trial", "--routes"}, c.has)
}

// takenSteps returns the steps that protect applied or wrote.
func (c *command) takenSteps() []protectStep {
	return filter(c.Steps, func(s protectStep) bool { return s.State != "planned" })
}

// changes returns the numbers of the changes that the command reported.
func (c *command) changes() (numbers []int) {
	undos := []string{c.Undo}
	for _, s := range c.Steps {
		undos = append(undos, s.Undo)
	}
	for _, undo := range undos {
		for _, word := range strings.Fields(undo) {
			if n, err := strconv.Atoi(word); err == nil {
				numbers = append(numbers, n)
			}
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers) // several steps of protect can be one change
}

// listed returns the services that the command lists.
func (c *command) listed() []listedService {
	var report struct{ Services []listedService }
	if json.Unmarshal([]byte(c.stdout), &report) != nil {
		_ = json.Unmarshal([]byte(c.stdout), &report.Services) // or it lists none
	}
	return filter(report.Services, func(s listedService) bool { return isService(s.name()) })
}

// outcome returns the exit code and the messages, for a failure.
func (c *command) outcome() string {
	return strings.TrimSpace(fmt.Sprintf("exit code %d %s", c.code, strings.TrimSpace(c.stderr)))
}

// execute runs bulkhead without checking a law.
func (p *player) execute(words ...string) *command {
	return p.executeWith(words, func(cmd *exec.Cmd) { cmd.Args = append(cmd.Args, "-o", "json") })
}

// executeWith is like execute, but adjust chooses the format, and may replace the input and the output.
func (p *player) executeWith(words []string, adjust func(*exec.Cmd)) *command {
	c := parseCommand(words)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, path.Join(p.programs.tool, "bulkhead"), words...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, &stdout, &stderr
	adjust(cmd)
	machine, target := p.terminal.space, "BULKHEAD_SOCKET="+p.terminal.socket()
	if p.kubernetes {
		cmd.Args[0], machine, target = "kubectl-bulkhead", p.outside, "KUBECONFIG="+p.dir+"/kubeconfig"
	}
	cmd.Env = append(frugal(), "HOME="+p.dir, target)
	if p.team {
		p.engine.(*cluster).awaitPublication(p.lastNews)
	}
	machine.enter(cmd.Start)
	p.watchWrites(c, cmd)
	c.ended = time.Now()
	p.counts[commandCPU] += milliseconds(cmd.ProcessState)

	c.host = p.terminal
	c.code, c.stdout, c.stderr = cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()
	_ = json.Unmarshal(stdout.Bytes(), &c.output) // a list has none of the fields
	if result, _ := c.document().(object); len(result) == 1 && result["refusal"] != nil {
		c.stdout, c.refusal = "", result["refusal"].(object)
		delete(c.refusal, "preview")
	}
	return c
}

// watchWrites waits for the end of a command, and observes the state after each of its writes. The command is held
// meanwhile, so the time limit applies to each pause between them.
func (p *player) watchWrites(c *command, cmd *exec.Cmd) {
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the exit code is the result
		close(ended)
	}()

	c.interrupted = map[call]string{}
	observe := func(w write) {
		defer close(w.resume)
		if p.terminal.daemon.ProcessState != nil { // the matrix needs all daemons
			return
		}
		between := p.observeBetween()
		for x := range p.observed {
			if between.verdicts[x].passes == no && c.interrupted[x] == "" {
				c.interrupted[x] = w.request
			}
		}
	}
	for {
		select {
		case w := <-p.writes:
			observe(w)
		case do := <-p.interjections:
			do()
		case <-ended:
			return
		case <-time.After(2 * patience):
			must(fmt.Errorf("%q has neither ended nor written anything for %v", cmd.Args, 2*patience))
		}
	}
}

// run runs bulkhead as a turn. If the command allowed or denied calls, the user then tries some of them.
func (p *player) run(words []string, fresh bool) *turn {
	t := p.runOnly(words, fresh)
	p.tryDecided(t)
	return t
}

// runOnly is like run, but sends no packet.
func (p *player) runOnly(words []string, fresh bool) *turn {
	typed := parseCommand(words)
	if typed.asksToConfirm() && !typed.has("--yes") {
		words = append(slices.Clone(words), "--yes")
	}

	take := p.turn
	if typed.writes() {
		take = p.change
	}
	t := take(typed.verb, func(t *turn) {
		var preview *command
		if typed.writes() && (typed.verb == "undo" || typed.mayEnforce() || strings.HasPrefix(typed.verb, "policy ")) {
			p.flight.without(func() { preview = p.execute(append(slices.Clone(words), "--dry-run")...) })
		}
		c := p.execute(words...)
		c.fresh, c.preview = fresh, preview
		t.command, t.rewrites = c, c.writes() && strings.HasPrefix(c.verb, "policy ")
		p.noteCommand(words, c)
		p.commit(t)
		if !c.writes() {
			t.after = t.before
		}
	})
	p.collect(t.command)
	return t
}

// tryDecided makes some of the calls that the command of a turn has allowed or denied.
func (p *player) tryDecided(t *turn) {
	c := t.command

	// Where a mode lets everything pass, the attempt would only teach.
	named := filter(sortedCalls(t.after.verdicts), func(x call) bool { return p.names(c, x) && t.after.enforced(x) })
	if c.decides() && c.code == 0 && len(named) > 0 && !p.partitioned {
		p.turn(c.verb, func(t *turn) {
			t.verifies = c
			p.makeCalls(t, named[max(0, len(named)-4):])
		})
	}
}

func (p *player) noteCommand(words []string, c *command) {
	p.typed = append(p.typed, typedCommand{words, c})

	var steps []string
	for _, s := range c.takenSteps() {
		steps = append(steps, s.Action)
	}
	message, _, _ := strings.Cut(c.outcome(), "\n")
	if len(steps) > 0 {
		message += fmt.Sprint(", steps ", steps)
	}
	p.note("$ bulkhead %s   # %s", strings.Join(words, " "), message)
	if verbose {
		p.note("    %s", strings.ReplaceAll(strings.TrimSpace(c.stdout+c.stderr), "\n", "\n    "))
	}
}

// verbose adds the output of each command to the transcripts.
var verbose bool

// names reports whether a command that allows or denies names a call, by its arguments or by the connections of an alert.
func (p *player) names(c *command, x call) bool {
	if !c.decides() {
		return false
	}
	if !c.fromAlert() {
		if c.args[1] == "dns" && p.asksAnotherResolver(x) {
			return false
		}
		first, last := parsePorts(c.args[2])
		return first <= x.port && x.port <= last && p.includes(c.args[0], c.project(), x.client) && p.includes(c.args[1], c.project(), x.server)
	}
	// A call by address has no edge left once its pod has looked the name up. Denying it also blocks that name.
	// With --out, a command lists no edges.
	inCalls := slices.ContainsFunc(c.Calls, p.isEdgeOf(x))
	return slices.ContainsFunc(c.Edges, p.isEdgeOf(x)) || inCalls && (c.denies() || c.has("--out") && !isName(x.server))
}

// asksAnotherResolver reports whether a call goes to the first resolver of the story, which no pod of its client has as its
// own any more. The word dns does not stand for such an upstream.
func (w *world) asksAnotherResolver(x call) bool {
	s := w.named(x.client, "")
	if s == nil || len(s.pods) == 0 || x.server != w.zone.family.router {
		return false
	}
	return !slices.ContainsFunc(s.pods, func(p *pod) bool { return p.resolver.String() == x.server })
}

// fromAlert reports whether the arguments are the ID of an alert and its subjects, which are no ports.
func (c *command) fromAlert() bool {
	if len(c.args) != 3 {
		return true
	}
	first, _ := parsePorts(c.args[2])
	return strings.Contains(c.args[2], ":") || first == 0 && c.args[2] != "lookup"
}

// includes reports whether a word of a command or of an output stands for the end of a call, among others.
func (w *world) includes(word, project, end string) bool {
	if s := w.named(word, project); s != nil {
		return cmp.Or(s.shares, s).id == end
	}
	if isService(end) {
		return false
	}

	addr, _ := netip.ParseAddr(end) // invalid for a name
	if isName(end) {
		if matches, _ := path.Match(word, end); matches {
			return true
		}
		addr, _ = w.zone.resolve(end)
	}
	if end == w.zone.family.router { // a resolver is no part of the world
		return word == end || word == "dns"
	}
	block, _ := netip.ParsePrefix(word) // an invalid one contains nothing
	return word == "world" || word == addr.String() || block.Contains(addr)
}

// isEdgeOf returns a test for the edges that include a call.
func (w *world) isEdgeOf(x call) func(edge) bool {
	return func(e edge) bool {
		return e.Port == x.port && w.includes(e.Client, "", x.client) && w.includes(e.Server, "", x.server)
	}
}
