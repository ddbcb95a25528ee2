package story

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// An action is an event or a command.
type action struct {
	name   string
	args   string // of the step that take takes, in the notation of [world.checkStep]
	weight int    // how often it is drawn; 0 if only other actions and parts use it
	// apt, if set, reports whether the story is in a state that makes the action interesting. It is then drawn more often.
	apt func(g *generator) bool
	// draw returns the next steps, or none if the action makes no sense now.
	draw func(g *generator) []string
	// take takes a step that begins with the action's name. It does nothing if the step makes no sense, which happens
	// while a story is shrunk.
	take func(p *player, args []string)
}

// actions has the actions that can be taken, by name.
var actions = map[string]*action{}

func allActions() []*action { return slices.Concat(events, commands, nodeEvents, managedEvents) }

func init() {
	for _, a := range slices.Concat(allActions(), syncActions, scriptActions) {
		if a.take != nil {
			actions[a.name] = a
		}
	}
}

// A turn is one thing that happened, with the matrices around it. The laws are about turns. A step has any number of them.
type turn struct {
	verb          string // the event, or the command without its arguments
	before, after matrix
	between       []matrix // after its single writes to the Kubernetes API
	began         time.Time

	command  *command      // nil for an event
	sent     map[call]bool // the calls that were made with real packets, and whether they passed
	verifies *command      // the command that named those calls
	refused  error         // why a container did not start
	rewrites bool          // the user wrote or deleted a policy, and is responsible for the result
	release  *release      // that was deployed
	moved    string        // the name that has a new address
	commit   *folderCommit // nil unless the user has a folder on a host

	streams    []*stream     // that kept flowing, and whose verdicts are the same before and after
	revoked    []*stream     // the open connections that it has denied
	unattended map[call]bool // like sent, while a daemon was down
	stopped    string        // the host of that daemon
}

// A player takes the steps of a story, and checks the laws.
type player struct {
	world
	memory
	terminal *host    // where the user types
	now      matrix   // its verdicts are nil until a turn needs it
	between  []matrix // of the current turn
	turns    int
	past     []*pastTurn
	lastNews time.Time // of the last turn that a team only sees after a delay

	lastTurn  time.Time // its end
	alertsDue time.Time // see [player.expectUnprotectedAlert]

	keepsCalling bool     // see [player.change]
	draining     *service // it has no listeners during a change
	backup       *backup  // the latest one

	printed    []printedCommand // the latest first
	questions  []question       // of the latest run of protect
	transcript []string
	typed      []typedCommand // the commands of the transcript
	counts     counts

	// witness, if set, is called after each step. It replaces the laws, which describe only this release.
	witness func(step string)

	idleFollows  int               // the steps that found no printed command or alert to follow
	appliedFiles map[string]string // the policies of a host's folder when it was last applied, by NAMESPACE/NAME
	commits      int               // the number of times that it has changed
	addressCalls []*addressCall    // since the emergency switch was last turned on
}

// A failure is a broken law.
type failure struct {
	law    int
	check  string // which part of the law
	verb   string // of the turn
	detail string
}

// signature identifies the failures that are probably the same fault.
func (f *failure) signature() string {
	return fmt.Sprintf("law%d/%s/%s", f.law, f.check, strings.ReplaceAll(f.verb, " ", "-"))
}

// A result is the outcome of a story.
type result struct {
	story       story    // up to the step that failed
	failure     *failure // nil if all laws held
	mishap      error
	idleFollows int // see player
	transcript  []string
	counts      counts
}

func (r result) String() string {
	text := strings.Join(r.transcript, "\n")
	switch f := r.failure; {
	case f != nil:
		return fmt.Sprintf("%s\nbreaks law %d (%s)\n%s: %s", text, f.law, laws[f.law-1].text, f.signature(), f.detail)
	case r.mishap != nil:
		return fmt.Sprintf("%s\ncannot continue: %v", text, r.mishap)
	}
	return text
}

// play plays a story until it breaks a law.
func play(s story) result {
	return perform(s, func(_ *player, take func(steps ...string)) { take(s.steps...) })
}

// A script chooses the steps of a story while it is played.
type script func(p *player, take func(steps ...string))

// perform plays a script with the programs of BULKHEAD_BIN.
func perform(s story, script script) result {
	return newPlayer(programsIn(os.Getenv("BULKHEAD_BIN"))).perform(s, script)
}

func newPlayer(with programs) *player {
	return &player{world: world{programs: with}, memory: newMemory(), counts: counts{}}
}

// perform creates the world of a story, and lets a script take steps in it. It ends with an audit.
func (p *player) perform(s story, script script) (r result) {
	r.story = story{platform: s.platform, kernel: s.kernel, network: s.network}
	p.note("%s", strings.TrimSpace(r.story.String()))

	defer func() {
		p.close()
		for _, h := range p.hosts {
			if h.daemon != nil {
				p.counts[daemonCPU] += milliseconds(h.daemon.ProcessState)
			}
		}
		r.transcript, r.counts, r.idleFollows = p.transcript, p.counts, p.idleFollows
		switch cause := recover().(type) {
		case nil:
		case *failure:
			r.failure = cause
		case mishap:
			r.mishap = cause.error
		default:
			panic(cause)
		}
	}()

	p.open(s)
	p.terminal = p.hosts[0]
	take := func(step string) {
		p.take(step)
		if p.witness != nil {
			p.witness(step)
		}
	}
	script(p, func(steps ...string) {
		for _, step := range steps {
			r.story.steps = append(r.story.steps, step)
			take(step)
		}
	})
	take("heal")
	take("audit last")
	return r
}

func (p *player) take(step string) {
	words := strings.Fields(step)
	if words[0] != "bulkhead" && words[0] != "script" { // a command notes itself
		p.note("%s", step)
	}
	actions[words[0]].take(p, words[1:])
}

// note adds to the transcript.
func (p *player) note(format string, args ...any) {
	p.transcript = append(p.transcript, fmt.Sprintf(format, args...))
}

// matrix returns the current matrix.
func (p *player) matrix() matrix {
	if p.now.verdicts == nil {
		p.settle()
		p.now = p.observe(matrix{})
	}
	return p.now
}

// turn lets something happen, and checks the laws. The matrix is observed again unless happen sets t.after.
func (p *player) turn(verb string, happen func(t *turn)) *turn {
	t := &turn{verb: verb, before: p.matrix(), began: time.Now()}
	isUnderTraffic := p.flight.isRunning()
	happen(t)
	t.between, p.between = p.between, nil
	if t.after.verdicts == nil {
		t.after = t.before
		if !p.partitioned && t.refused == nil { // the hosts of a partition have no common matrix
			p.settle()
			p.flight.pause()
			t.after = p.observe(t.before)
		}
	}
	if isUnderTraffic {
		t.streams, t.revoked = p.flight.finish(t.after)
	}
	p.now = t.after
	p.turns++
	p.lastTurn = time.Now()
	if t.command == nil || !t.before.same(t.after) {
		p.lastNews = time.Now()
	}

	p.counts["steps"]++
	if !t.before.same(t.after) || len(t.before.modes) != len(t.after.modes) || t.command != nil && len(t.command.changes()) > 0 {
		p.counts["steps that changed something"]++
	}

	p.chronicle(t)
	p.excuse(t)
	for i := range laws {
		if !slices.Contains(skippedChecks, fmt.Sprint("law", i+1)) {
			p.checkLaw(i+1, func(k *checker) { laws[i].check(k, t) })
		}
	}
	p.remember(t)
	return t
}

// A checker checks one law.
type checker struct {
	*player
	law     int
	applied bool
}

func (p *player) checkLaw(law int, check func(*checker)) {
	if p.witness != nil {
		return
	}
	k := &checker{player: p, law: law}
	defer func() {
		if k.applied {
			p.counts[lawCounter(law)]++
		}
	}()
	check(k)
}

// skippedChecks never end a story. A name such as law12 leaves out a law for which older programs lack the API.
var skippedChecks []string

// require ends the story unless a part of the law holds. A call of it counts as an application of the law.
func (k *checker) require(t *turn, check string, holds bool, format string, args ...any) {
	k.applied = true
	if !holds && !slices.Contains(skippedChecks, check) {
		panic(&failure{k.law, check, t.verb, fmt.Sprintf(format, args...)})
	}
}
