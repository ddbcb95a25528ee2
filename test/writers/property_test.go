package writers

import (
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/modeltest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// call is an intent's connection. An end is a service, one of the outsiders, or "world".
type call struct {
	client, server string
	port           uint16
}

func isService(end string) bool { return strings.Contains(end, "/") }

func (c call) args(command ...string) []string {
	return append(command, c.client, c.server, fmt.Sprint("TCP/", c.port))
}

func (c call) probe(d policy.Direction) modeltest.Probe {
	p := modeltest.Probe{Subject: c.client, Direction: d, Peer: c.server, Port: c.port}
	if d == policy.Ingress {
		p.Subject, p.Peer = p.Peer, p.Subject
	}
	return p
}

// includes reports whether a probe is one end of the call.
func (c call) includes(p modeltest.Probe) bool {
	end := c.probe(p.Direction)
	return p.Subject == end.Subject && p.Port == c.port && slices.Contains(modeltest.Names(p.Peer), end.Peer)
}

// passes reports whether both ends allow the call.
func (c call) passes(v verdicts) bool {
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		p := c.probe(d)
		if p.Peer == "world" {
			p.Peer = modeltest.Outsiders[0]
		}
		if allowed, isEnd := v[p]; isEnd && !allowed {
			return false
		}
	}
	return true
}

type verdicts = map[modeltest.Probe]bool

// The indexes of the result of [scene.probe].
const (
	now = iota
	lasting
)

// probe returns the verdicts now, and after all rules have expired.
func (s *scene) probe() [2]verdicts {
	set := s.Desired.Snapshot().Policies.Full
	return [2]verdicts{modeltest.Verdicts(set.At(time.Now())), modeltest.Verdicts(set.At(time.Now().AddDate(1, 0, 0)))}
}

// TestWritersChangeWhatTheyShow runs each entry point beside random policies. Only the ends of the call may change,
// exactly as the command showed, a reported success must be true, and undo must restore every verdict.
func TestWritersChangeWhatTheyShow(t *testing.T) {
	const rounds = 25
	seed := testseed.Get(t)
	for i, w := range writers {
		t.Run(w.name, func(t *testing.T) {
			changed := 0
			for round := range rounds {
				t.Run(fmt.Sprint(round), func(t *testing.T) {
					r := rand.New(rand.NewPCG(seed, uint64(i*rounds+round)))
					if playRound(newScene(t, r, w.routes), w) {
						changed++
					}
				})
			}
			if changed < rounds/5 {
				t.Errorf("got %d rounds with a change, want at least %d", changed, rounds/5)
			}
		})
	}
}

// playRound reports whether a verdict changed.
func playRound(s *scene, w writer) bool {
	s.applyRandomPolicies()
	before := s.probe()
	c := s.chooseCall(w, before[lasting])
	if w.prepare != nil {
		w.prepare(s, c)
		before = s.probe()
	}
	generation := s.Desired.Snapshot().Generation

	result := w.run(s, c)
	after := s.probe()

	for when := range after {
		for p, allowed := range after[when] {
			intended := c.includes(p) && allowed != w.denies && (when == now || !w.temporary)
			narrowed := w.narrows && !allowed && p.Subject == c.server && p.Direction == policy.Ingress
			if allowed != before[when][p] && !intended && !narrowed {
				s.t.Fatalf("%+v: got allowed %v, want no change for %v", p, allowed, c)
			}
		}
		if result.achieved && c.passes(after[when]) == w.denies && (when == now || !w.temporary) {
			s.t.Fatalf("%v: got passes %v after a reported success, want the opposite", c, w.denies)
		}
	}
	if result.shown != nil && !w.temporary {
		s.compare(result.shown, before, after)
	}

	changed := !reflect.DeepEqual(before, after)
	for range s.Desired.Snapshot().Generation - generation {
		s.succeeds(nil, "undo")
	}
	if !reflect.DeepEqual(s.probe(), before) {
		s.t.Fatal("got other verdicts after undo, want those from before the command")
	}
	return changed
}

// applyRandomPolicies applies policies, some of which the folder has too.
func (s *scene) applyRandomPolicies() {
	documents := modeltest.Policies(s.random, time.Now())
	text := strings.Join(documents, "---\n")
	s.t.Log(text)
	_, err := s.Query.Apply(s.t.Context(), api.ApplyRequest{Files: []api.File{{Name: "all.yaml", Data: text}}})
	s.check(err)

	s.check(os.Mkdir(s.path("policies"), 0o755))
	inFolder := strings.Join(documents[:1+s.random.IntN(len(documents))], "---\n")
	s.check(os.WriteFile(s.path("policies/mine.yaml"), []byte(inFolder), 0o644))
}

// chooseCall prefers a call that the writer has to change.
func (s *scene) chooseCall(w writer, v verdicts) (c call) {
	pick := func(of []string) string { return of[s.random.IntN(len(of))] }
	for tries := 0; ; tries++ {
		c = call{pick(w.clients), pick(w.servers), modeltest.Ports[s.random.IntN(3)]}
		valid := c.client != c.server && (isService(c.client) || isService(c.server))
		if valid && (c.passes(v) == w.denies || tries > 20) {
			return c
		}
	}
}

// compare requires that exactly the probes that an effect names have changed.
func (s *scene) compare(shown *api.Effect, before, after [2]verdicts) {
	for p := range before[now] {
		var rows []api.PermissionChange
		for _, c := range shown.Changes {
			names := modeltest.Names(p.Peer)
			at := slices.Index(names, c.Peer)
			excepted := func(name string) bool { return slices.Contains(c.Except, name) }
			sameEnd := c.Service == p.Subject && c.Direction == p.Direction.String()
			if sameEnd && at >= 0 && !slices.ContainsFunc(names[:at], excepted) && (hasPort(c.Gains, p.Port) || hasPort(c.Loses, p.Port)) {
				rows = append(rows, c)
			}
		}

		changes := func(when int) bool { return before[when][p] != after[when][p] }
		shownToLast := slices.ContainsFunc(rows, func(c api.PermissionChange) bool { return !c.Temporary })
		if shownToLast != changes(lasting) || (len(rows) > 0) != (changes(now) || changes(lasting)) {
			s.t.Fatalf("%+v: got %+v, want a change now: %v, lasting: %v", p, rows, changes(now), changes(lasting))
		}
	}
}

// hasPort reads the ports of an effect as a user does.
func hasPort(text string, port uint16) bool {
	if exceptions, all := strings.CutPrefix(text, "everything"); all {
		return !hasPort(strings.TrimPrefix(exceptions, " but "), port)
	}
	return slices.ContainsFunc(strings.Split(text, ", "), func(item string) bool {
		var first, last uint16
		n, _ := fmt.Sscanf(item, "TCP/%d-%d", &first, &last)
		return n > 0 && first <= port && port <= max(first, last)
	})
}
