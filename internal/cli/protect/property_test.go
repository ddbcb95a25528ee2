//go:build !race

package protect_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/testseed"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var (
	talkers   = []string{"shop/web", "shop/api", "shop/db", "shop/cache", "shop/mail", "shop/jobs", "shop/scraper", "a/x", "b/x"}
	outsiders = []string{"198.51.100.66", "203.0.113.7", "172.16.3.4"}
	// The bystanders never call and are never called, so only a rule that is wider than observed allows them.
	bystanders = []string{"staging/api", "192.0.2.200"}
	usedPorts  = []uint16{80, 5432}
)

// story plays random events, and records which connections the user has seen.
type story struct {
	*scene
	rng     *rand.Rand
	justify map[permission]bool
	tried   []call
	offered []string // the answers that protect has printed
	log     []string
}

// permission is a call at one of its ends.
type permission struct {
	call
	dir policy.Direction
}

// TestNoUnseenPermission runs random sequences of traffic, attacks, mode changes, the emergency switch, reviews and
// "protect --yes". After each event, every connection that a policy allows was observed while no policy denied it, was
// accepted, or was shown by the step that allowed it.
func TestNoUnseenPermission(t *testing.T) {
	seed := testseed.Get(t)
	for i := range uint64(12) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			s := &story{scene: newScene(t, slices.Concat(talkers, bystanders[:1])...), justify: map[permission]bool{}}
			s.rng = rand.New(rand.NewPCG(seed, i))
			s.play()
		})
	}
}

func (s *story) play() {
	events := []func() (shown string){
		s.traffic, s.traffic, s.sharedTraffic, s.attack, s.changeMode, s.toggleSwitch, s.review, s.review, s.protectAll, s.protectAll, s.protectAll,
	}
	s.traffic()
	for range 40 {
		shown := pick(s, events)()
		s.verify(shown)
	}
}

func pick[T any](s *story, list []T) T { return list[s.rng.IntN(len(list))] }

func (s *story) note(format string, args ...any) { s.log = append(s.log, fmt.Sprintf(format, args...)) }

func (s *story) allow(c call) {
	s.justify[permission{c, policy.Ingress}] = true
	s.justify[permission{c, policy.Egress}] = true
}

func (s *story) try(c call) {
	if c.client == c.server {
		return
	}
	allowed := s.decide(c).Verdict == policy.Allow
	if allowed {
		s.allow(c)
	}
	s.tried = append(s.tried, c)
	s.note("%s: allowed by policy: %v, passed: %v", c, allowed, s.dial(c))
}

func (s *story) traffic() string {
	for range 1 + s.rng.IntN(4) {
		c := call{pick(s, talkers), pick(s, talkers), pick(s, usedPorts)}
		switch s.rng.IntN(8) {
		case 0:
			c.client = pick(s, outsiders)
		case 1:
			c.server = pick(s, outsiders)
		}
		s.try(c)
	}
	return ""
}

// sharedTraffic makes most services call one, or one call most.
func (s *story) sharedTraffic() string {
	hub := pick(s, talkers)
	port := pick(s, usedPorts)
	isServer := s.rng.IntN(2) == 0
	for _, other := range talkers {
		if isServer {
			s.try(call{other, hub, port})
		} else {
			s.try(call{hub, other, port})
		}
	}
	return ""
}

// attack tries many ports of one server.
func (s *story) attack() string {
	c := call{client: pick(s, slices.Concat(talkers, outsiders)), server: pick(s, talkers)}
	if _, isService := s.addrs[c.client]; isService {
		for c.port = 1; c.port < 20; c.port++ {
			s.try(c)
		}
	}
	for _, c.port = range usedPorts {
		s.try(c)
	}
	return ""
}

func (s *story) changeMode() string {
	want := api.ServiceMode{Service: pick(s, talkers), Mode: pick(s, []string{"learn", "alert", "enforce"})}
	_, err := s.client.SetMode(s.t.Context(), want)
	s.note("mode %s %s: %v", want.Service, want.Mode, err)
	return ""
}

// toggleSwitch lets some traffic pass under the emergency switch, and lifts it.
func (s *story) toggleSwitch() string {
	_, err := s.client.SetMode(s.t.Context(), api.ServiceMode{Service: "*", Mode: "learn"})
	s.check(err)
	s.note("the switch is on")
	s.traffic()
	_, err = s.client.Apply(s.t.Context(), api.ApplyRequest{Do: api.DoLift})
	s.check(err)
	s.note("the switch is off")
	return ""
}

// review decides most of the connections that await a decision.
func (s *story) review() string {
	list, err := s.client.Review(s.t.Context())
	s.check(err)
	for _, e := range slices.Concat(list.Held, list.Alerted) {
		if e.Decided != nil || s.rng.IntN(20) == 0 {
			continue
		}
		r := api.ReviewRequest{Decision: pick(s, []string{"accept", "refuse"}), Client: e.Client, Server: e.Server, Protocol: e.Protocol, Port: e.Port}
		_, err := s.client.Decide(s.t.Context(), r)
		s.note("review %s %s: %v", r.Decision, call{e.Client, e.Server, e.Port}, err)
		for _, c := range s.tried {
			_, isService := s.addrs[c.client]
			if err == nil && r.Decision == "accept" && (c.client == e.Client || e.Client == "world" && !isService) && c.server == e.Server && c.port == e.Port {
				s.allow(c)
			}
		}
	}
	return ""
}

var printedAnswer = regexp.MustCompile(`--answer '?([^\s']+=)([a-zA-Z]+)`)

// protectAll runs protect for one namespace, with some of the answers that earlier runs have offered.
func (s *story) protectAll() string {
	args := []string{"--yes", "-n", pick(s, []string{"shop", "shop", "shop", "a"})}
	for _, answer := range s.offered {
		if s.rng.IntN(2) == 0 {
			args = append(args, "--answer", answer)
		}
	}
	out, err := s.run("", args...)
	s.note("protect %s\n%s%v", args, out, err)
	s.offered = nil
	widest := map[string]string{"shared": "cluster", "proxy": "all", "scraper": pick(s, []string{"ports", "all"}), "wide": "narrow"}
	for _, m := range printedAnswer.FindAllStringSubmatch(out, -1) {
		if kind, _, _ := strings.Cut(m[1], ":"); m[2] == "CHOICE" {
			m[2] = widest[kind]
		}
		s.offered = append(s.offered, m[1]+m[2])
	}
	return out
}

// verify checks every permission of the active policies. shown is the output of the latest event.
func (s *story) verify(shown string) {
	ends := slices.Concat(talkers, outsiders, bystanders)
	for _, client := range ends {
		for _, server := range ends {
			for _, port := range append([]uint16{7, 8080}, usedPorts...) {
				c := call{client, server, port}
				decision := s.decide(c)
				for _, dir := range []policy.Direction{policy.Ingress, policy.Egress} {
					x := permission{c, dir}
					if side := decision.Side(dir); client == server || !side.Isolated || side.Verdict != policy.Allow || s.justify[x] {
						continue
					}
					if s.justify[x] = s.isShown(x, shown); !s.justify[x] {
						s.t.Fatalf("%s\n%s allows %s, which the user has not seen", strings.Join(s.log, "\n"), dir, c)
					}
				}
			}
		}
	}
}

// isShown reports whether an output lists a wider rule that covers a permission.
func (s *story) isShown(x permission, out string) bool {
	class := func(end string) string {
		if _, isService := s.addrs[end]; isService {
			return "every pod"
		}
		return "outside"
	}
	if x.dir == policy.Egress {
		return listsCall(out, x.client, class(x.server), x.port)
	}
	return listsCall(out, class(x.client), x.server, x.port)
}
