//go:build !race

package unprotected_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// setting is a policy for ingress, or the mode of the namespace. The zero value is an absent one.
type setting struct {
	exists   bool
	app      string // empty for all
	isolates bool
	port     int // 0 for none
	denies   bool
	priority int
	isWide   bool // it has a further rule that allows everything
}

const modeSetting = "mode"

func (s setting) spec() string {
	if !s.exists {
		return ""
	}
	text := "podSelector: {}"
	if s.app != "" {
		text = "podSelector: {matchLabels: {app: " + s.app + "}}"
	}
	text += map[bool]string{true: ", policyTypes: [Ingress]", false: ", isolate: false"}[s.isolates]
	var rules []string
	if s.port != 0 {
		action := map[bool]string{true: "Deny", false: "Allow"}[s.denies]
		rules = append(rules, fmt.Sprintf("{action: %s, ports: [{port: %d}]}", action, s.port))
	}
	if s.isWide {
		rules = append(rules, "{}")
	}
	return fmt.Sprintf("%s, priority: %d, ingress: [%s]", text, cmp.Or(s.priority, 40), strings.Join(rules, ", "))
}

// settings is a model of the namespace shop that shares no code with the product.
type settings map[string]setting

// call is one from anywhere to a service.
type call struct {
	app  string
	port int
}

func (all settings) passes(c call) bool {
	var isolated bool
	var first setting // that has a rule for the call
	for name, s := range all {
		if name != modeSetting && s.exists && (s.app == "" || s.app == c.app) {
			if (s.port == c.port || s.isWide) && (!first.exists || cmp.Or(s.priority, 40) < cmp.Or(first.priority, 40)) {
				first = s
			}
			isolated = isolated || s.isolates
		}
	}
	return !all[modeSetting].exists || !first.denies && (first.exists || !isolated)
}

// team edits the namespace shop with another tool. Only shop/db always runs.
type team struct {
	*rig
	random  *rand.Rand
	first   settings
	current settings
	before  map[uint64]settings    // the values that each change has replaced
	blocked map[call]time.Duration // has the calls that passed at first
	runs    map[string]bool        // has the services that have had a pod
	late    []string               // the services that got their first pod after the setup
	steps   []string

	hasCommands bool // a user edits the policies of services too
	hasDeclared bool // that user has deleted one
}

var teamApps = []string{"db", "web", "job"}

// newTeam gives each service up to a number of policies. With several, a Deny rule may lie between their priorities.
func newTeam(t *testing.T, random *rand.Rand, policies int) *team {
	m := &team{
		rig: newRig(t, inKubernetes), random: random,
		current: settings{}, before: map[uint64]settings{}, blocked: map[call]time.Duration{}, runs: map[string]bool{},
	}
	m.toggle("db")
	m.set("closed", setting{exists: random.IntN(4) > 0, isolates: true})
	for _, app := range teamApps {
		for i := range random.IntN(policies + 1) {
			m.set(fmt.Sprint(app, "-", i), setting{exists: true, app: app, isolates: random.IntN(2) == 0, port: 80 + i, priority: 10 + 20*random.IntN(2)})
			m.blocked[call{app, 80 + i}] = 0
		}
	}
	if policies > 1 && random.IntN(2) == 0 {
		m.set("guard", setting{exists: true, isolates: random.IntN(2) == 0, port: 80, denies: true, priority: 20})
	}
	m.set(modeSetting, setting{exists: true})
	m.first = maps.Clone(m.current)
	m.forgetBlocked()

	for _, app := range teamApps[1:] {
		switch random.IntN(4) {
		case 0: // it has never run
		case 1:
			m.steps = append(m.steps, app+" is pending")
			m.pending("shop", app)
			m.runs[app] = false
		case 2:
			m.toggle(app)
			m.pass(time.Minute)
			m.toggle(app)
		default:
			m.toggle(app)
		}
	}
	m.pass(time.Minute)
	return m
}

func (m *team) forgetBlocked() {
	maps.DeleteFunc(m.blocked, func(c call, _ time.Duration) bool { return !m.current.passes(c) })
}

func (m *team) toggle(app string) {
	m.runs[app] = !m.runs[app]
	m.steps = append(m.steps, fmt.Sprint(app, " runs: ", m.runs[app]))
	if m.runs[app] {
		m.run("shop/" + app)
	} else {
		m.end("shop/" + app)
	}
}

// deployOrToggle is like toggle. A new service without a policy of its own uses any port that is open.
func (m *team) deployOrToggle(app string) {
	if _, isKnown := m.runs[app]; !isKnown {
		m.late = append(m.late, app)
		if c := (call{app, 99}); !m.first[app+"-0"].exists && m.current.passes(c) {
			m.blocked[c] = 0
		}
	}
	if m.toggle(app); !m.runs[app] {
		delete(m.blocked, call{app, 99}) // no controller would start it again
	}
}

func (m *team) set(name string, s setting) {
	if m.current[name] == s || !s.exists && !m.current[name].exists {
		return
	}
	if _, isEdited := m.before[uint64(len(m.changes))][name]; isEdited { // a change has one edit of each object
		m.now = m.now.Add(time.Millisecond)
	}
	switch {
	case name != modeSetting:
		m.object("shop/"+name, s.spec())
	case s.exists:
		m.label("shop", enforce)
	default:
		m.label("shop", nil)
	}

	number := m.changes[0].Number
	if m.before[number] == nil {
		m.before[number] = settings{}
	}
	if _, isKnown := m.before[number][name]; !isKnown {
		m.before[number][name] = m.current[name]
	}
	m.current[name] = s
	m.steps = append(m.steps, fmt.Sprintf("change %d: %s is %v", number, name, s))
}

// step makes one edit, or starts or stops a service.
func (m *team) step(mayEdit bool) {
	names := slices.Sorted(maps.Keys(m.current))
	name := names[m.random.IntN(len(names))]
	switch s, draw := m.current[name], m.random.IntN(12); {
	case m.hasCommands && s.app != "" && m.random.IntN(2) == 0:
		m.narrowByCommand(name)
	case draw < 2:
		m.deployOrToggle(teamApps[1+draw])
	case draw == 2 && s.port != 0 && mayEdit:
		s.port += 10
		m.set(name, s)
	case draw == 3 && mayEdit:
		m.set("open", setting{exists: true, isWide: true})
	case draw == 4 && mayEdit && s.exists && !s.denies && name != modeSetting:
		s.isWide = true
		m.set(name, s)
	case draw == 5 && mayEdit:
		m.set(name, m.first[name])
		m.forgetBlocked() // the team has decided to restore that alone
	default:
		m.set(name, setting{})
	}
}

// narrowByCommand deletes the policy of a service, or changes its port. The user confirms only what that blocks at once.
func (m *team) narrowByCommand(name string) {
	s := m.current[name]
	if s.port += 10; m.random.IntN(2) == 0 {
		s, m.hasDeclared = setting{}, true
	}
	m.now = m.now.Add(time.Second) // so that it is a change of its own
	m.set(name, s)
	m.forgetBlocked()
	m.steps = append(m.steps, fmt.Sprint("that was a command, with a skew of ", m.userSkew))
	m.recordCommand()
}

// wait lets time pass, and tries the advice of each open alert after each check.
func (m *team) wait(d time.Duration) {
	m.steps = append(m.steps, fmt.Sprint("wait ", d))
	for end := m.now.Add(d); m.now.Before(end); {
		pause := min(end.Sub(m.now), 5*time.Second)
		m.watcher.Check(m.t.Context())
		m.now = m.now.Add(pause)
		for c := range m.blocked {
			if !m.current.passes(c) {
				m.blocked[c] += pause
			}
		}
		for _, a := range m.alerts {
			if a.Details.Acked.IsZero() {
				m.try(a)
			}
		}
	}
}

// try fails if a call breaks after any undo of an alert, or if shop/db stays open after all of them.
// A call was not in use if it was blocked for some time, or if its service has never had a pod.
func (m *team) try(a alert.Alert) {
	list, after := a.Details.Advice, maps.Clone(m.current)
	for _, x := range list {
		if x.Purpose != advice.Undo {
			return
		}
		maps.Copy(after, m.before[x.Change])
		for c, blocked := range m.blocked {
			_, isKnown := m.runs[c.app]
			if isKnown && blocked < 10*time.Second && m.current.passes(c) && !after.passes(c) {
				m.t.Fatalf("%v is blocked after %q of %v; the steps were:\n%s", c, x.Command, list, strings.Join(m.steps, "\n"))
			}
		}
	}

	forbidden := call{"db", 22}
	if !m.hasDeclared && strings.Contains(a.Reason, "shop/db") && m.current.passes(forbidden) && !m.first.passes(forbidden) && after.passes(forbidden) {
		m.t.Fatalf("%v passes after %v; the steps were:\n%s", forbidden, list, strings.Join(m.steps, "\n"))
	}
}

func (m *team) play(mayEdit bool) {
	pauses := []time.Duration{0, time.Second, time.Second, 5 * time.Second, 20 * time.Second, time.Minute}
	for range 6 {
		m.step(mayEdit)
		m.wait(pauses[m.random.IntN(len(pauses))])
	}
	m.wait(time.Minute)
}

// Whatever another tool deletes or edits, and whichever services run, the suggested undos end the loss and break no call.
func TestRandomLossesGetHarmlessUndos(t *testing.T) {
	seed := testseed.Get(t)
	for run := range uint64(150) {
		t.Run(fmt.Sprint(run), func(t *testing.T) { newTeam(t, rand.New(rand.NewPCG(seed, run)), 2).play(true) })
	}
}

// The same holds if commands narrow policies in between, whatever the time on their clock.
func TestRandomLossesWithCommands(t *testing.T) {
	seed := testseed.Get(t)
	for run := range uint64(100) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			m := newTeam(t, rand.New(rand.NewPCG(seed, run)), 2)
			m.hasCommands, m.userSkew = true, time.Duration(m.random.IntN(3)-1)*40*time.Second
			m.play(true)
		})
	}
}

// With one policy for each service, deletions can always be undone in a harmless order, so the undo must not be withheld
// once the new services have ended.
func TestRandomDeletionsCanBeUndone(t *testing.T) {
	seed := testseed.Get(t)
	for run := range uint64(150) {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			m := newTeam(t, rand.New(rand.NewPCG(seed, run)), 1)
			m.play(false)
			for _, app := range m.late {
				if m.runs[app] {
					m.deployOrToggle(app)
				}
			}
			m.wait(5 * time.Second)

			for range 3 { // one deletion can be in several alerts
				i := slices.IndexFunc(m.alerts, isOpenLoss)
				if i < 0 {
					return
				}
				for _, x := range m.alerts[i].Details.Advice {
					if x.Purpose != advice.Undo {
						t.Fatalf("got %q, %q, want only undos; the steps were:\n%s", m.alerts[i].Reason, m.alerts[i].Advice, strings.Join(m.steps, "\n"))
					}
					for _, name := range slices.Sorted(maps.Keys(m.before[x.Change])) {
						m.set(name, m.before[x.Change][name])
					}
					m.now = m.now.Add(time.Second)
				}
				m.wait(time.Minute)
			}
			if slices.ContainsFunc(m.alerts, isOpenLoss) {
				t.Fatalf("an alert is still open; the steps were:\n%s", strings.Join(m.steps, "\n"))
			}
		})
	}
}

func isOpenLoss(a alert.Alert) bool { return a.Severity == alert.High && a.Details.Acked.IsZero() }
