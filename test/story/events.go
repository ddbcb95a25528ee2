package story

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// events are what happens to the application.
var events = []*action{
	{name: "deploy", args: "SERVICE " + deployOptions, weight: 2, take: (*player).deploy, draw: func(g *generator) []string {
		id := g.pick("shop/new", "ops/web", "ops/api") // a future pod, or one with the labels of another namespace's
		return []string{"deploy " + id + " tier=front", "calls " + id + " shop/db 5432", "traffic " + id}
	}},
	// From now on, the application makes this call.
	{name: "calls", args: "CLIENT SERVER PORT", weight: 2, take: func(p *player, args []string) { p.declared = append(p.declared, parseCall(args)) },
		draw: func(g *generator) []string {
			c := g.call()
			return []string{"calls " + c.String(), "traffic"}
		}},
	// The application makes its calls.
	{name: "traffic", args: "[SERVICE]", weight: 5, take: (*player).traffic, draw: always("traffic")},
	// One call that is not the application's.
	{name: "stranger", args: "CLIENT SERVER PORT", weight: 3, take: (*player).stranger, draw: func(g *generator) []string {
		return []string{"stranger " + g.call().String()}
	}},
	// The newest pod of a service calls the address of a name, without a lookup. The user may then allow its alert.
	{name: "by-address", args: "SERVICE NAME [allow]", weight: 3, take: (*player).callByAddress, draw: (*generator).addressCall},
	// The node of the service's newest pod calls that pod.
	{name: "node-call", args: "SERVICE PORT", take: (*player).callFromNode},
	// From now on, every call that was made keeps flowing while something changes.
	{name: "keep-calling", take: func(p *player, _ []string) { p.keepsCalling = true }},
	// The step happens while the service has open connections, but no listeners.
	{name: "drain", args: "SERVICE STEP…", weight: 3, take: (*player).drain, draw: func(g *generator) []string {
		server := g.callThat(yes).server
		return g.only(g.keepsCalling && isService(server), "drain "+server+" "+g.pick("restart "+g.service().id, g.decide("deny"), g.policy()))
	}},
	// Every call of the matrix.
	{name: "audit", weight: 1, take: (*player).audit, draw: always("audit")},

	{name: "scale", args: "SERVICE N", weight: 2, take: (*player).scale, draw: func(g *generator) []string {
		s := g.service()
		return g.only(!s.resolves && !s.job, fmt.Sprint("scale ", s.id, " ", 1+g.IntN(2)))
	}},
	{name: "stop", args: "SERVICE", weight: 1, take: func(p *player, args []string) { p.scale([]string{args[0], "0"}) },
		draw: func(g *generator) []string { return g.only(len(g.running()) > 2, "stop "+g.service().id) }},
	// New pods replace the old ones.
	{name: "restart", args: "SERVICE", weight: 3, take: (*player).restart, draw: func(g *generator) []string {
		return []string{"restart " + g.service().id}
	}},
	{name: "job-run", weight: 4, draw: (*generator).jobRun},
	{name: "delete", args: "SERVICE", weight: 2, take: (*player).delete, draw: func(g *generator) []string {
		s := g.service()
		forget := g.only(!g.team && g.chance(0.5), g.command("", "flows forget %s", g.spell(s.id, "")), g.protect(""))
		return g.only(len(g.running()) > 2, append([]string{"delete " + s.id}, forget...)...)
	}},
	{name: "visit", weight: 1, draw: func(g *generator) []string {
		return []string{"deploy " + visitor + " tier=batch", "delete " + visitor, g.command("", "exposure")}
	}},

	// The name gets another address.
	{name: "move", args: "NAME", weight: 2, take: (*player).move, draw: func(g *generator) []string {
		return []string{"move " + g.pick(outsideNames[:2]...), "traffic"}
	}},
	// Containers that start from now on query the application's resolver.
	{name: "use-resolver", take: (*player).useResolver},
	{name: "restart-daemon", args: "stop|kill [traffic]", weight: 2, take: (*player).restartDaemon, draw: func(g *generator) []string {
		return []string{"restart-daemon " + g.pick("stop", "stop", "kill") + g.maybe(0.5, " traffic")}
	}},
	// The daemon is killed before or after the pods of a service end. A new pod starts once it is back.
	{name: "crash", args: "SERVICE before|after", weight: 2, take: (*player).crash, draw: func(g *generator) []string {
		return []string{"crash " + g.service().id + " " + g.pick("before", "after")}
	}},
	// The daemon is frozen for a moment, and the pods that call names keep looking them up. See [freezeAt].
	{name: "freeze-daemon", take: (*player).freezeDaemon},
	// A pod starts while the daemon is down. The failure policy auto allows that only if nothing is enforced.
	{name: "start-unattended", args: "SERVICE starts|waits", take: (*player).startUnattended},
	{name: "wait", args: "DURATION", take: func(p *player, args []string) {
		d, err := time.ParseDuration(args[0])
		must(err)
		p.turn("wait", func(t *turn) { time.Sleep(d); t.after = t.before })
	}},
	// Wait for an alert of a kind. The story cannot continue without one.
	{name: "await-alert", args: "KIND-OF-ALERT", take: (*player).awaitAlertOfKind},

	// The user types on this host.
	{name: "login", args: "1|2", weight: 3, take: func(p *player, args []string) { p.terminal = p.hostNumbered(args[0]) },
		draw: func(g *generator) []string { return g.only(g.hostCount > 1, "login "+g.pick("1", "2")) }},
	// The hosts cannot gossip.
	{name: "partition", weight: 6, take: func(p *player, _ []string) { p.partition(true) }, draw: func(g *generator) []string {
		if g.hostCount < 2 {
			return nil
		}
		first, second := g.conflict()
		return []string{"partition", "login 1", first, "login 2", second, "heal"}
	}},
	{name: "heal", take: func(p *player, _ []string) { p.partition(false) }},
}

const deployOptions = "[tier=front|data|batch|infra] [job] [gitlab] [stateful] [published] [cluster-ip] [node-port] [udp] [resolver] [recursor] [shares=SERVICE] [image=SERVICE] [host=1|2] [cookie=HEX]"

// visitor is a container that comes and goes without a call.
const visitor = "tmp/once"

func (g *generator) jobRun() []string {
	return g.only(g.world.service("shop/backup") != nil, "scale shop/backup 1", "traffic shop/backup", "stop shop/backup")
}

func always(steps ...string) func(*generator) []string {
	return func(*generator) []string { return steps }
}

func (w *world) hostNumbered(number string) *host {
	if number == "2" {
		return w.hosts[len(w.hosts)-1]
	}
	return w.hosts[0]
}

// newService returns the service of a deploy step, without its place in a world.
func newService(id string, options []string) *service {
	project, name, _ := strings.Cut(id, "/")
	cookie, _ := hex.DecodeString(optionValue(options, "cookie")) // checkStep reports the error
	return &service{
		id: id, project: project, name: name, app: name, tier: optionValue(options, "tier"), cookie: cookie,
		job:       slices.Contains(options, "job"),
		gitLab:    slices.Contains(options, "gitlab"),
		builtFor:  optionValue(options, "image"),
		stateful:  slices.Contains(options, "stateful"),
		published: slices.Contains(options, "published"),
		exposed:   slices.Contains(options, "cluster-ip"),
		forwarded: slices.Contains(options, "node-port"),
		echoes:    slices.Contains(options, "udp"),
		resolves:  slices.Contains(options, "resolver"),
		recurses:  slices.Contains(options, "recursor"),
	}
}

// optionValue returns the value of the option KEY=VALUE, or "".
func optionValue(options []string, key string) string {
	option := find(options, func(o string) bool { return strings.HasPrefix(o, key+"=") })
	return strings.TrimPrefix(option, key+"=")
}

func (p *player) deploy(args []string) {
	options := args[1:]
	s := newService(args[0], options)
	s.host = p.hostNumbered(optionValue(options, "host"))
	if shared := optionValue(options, "shares"); shared != "" {
		if s.shares = p.service(shared); s.shares == nil || !p.compose {
			return
		}
		s.host = s.shares.host
	}

	if p.service(s.id) == nil && !p.partitioned {
		p.services = append(p.services, s)
		p.replacePods("deploy", s, 0, 1)
		p.expectUnprotectedAlert()
	}
}

// replacePods keeps the newest pods of a service, and starts new ones up to a total.
func (p *player) replacePods(verb string, s *service, keep, total int) {
	if s == nil || p.partitioned || s.shares != nil && len(s.shares.pods) == 0 {
		return
	}
	happen := func(t *turn) {
		p.stopPods(s, keep)
		for len(s.pods) < total && t.refused == nil {
			t.refused = p.startPod(s)
		}
	}

	if p.turns == 0 { // the application is still being set up, and nothing can be observed yet
		var t turn
		happen(&t)
		must(t.refused)
		p.now = matrix{}
		return
	}
	p.change(verb, happen)
}

func (p *player) scale(args []string) {
	total, _ := parsePorts(args[1])
	p.replacePods("scale", p.service(args[0]), total, total)
}

func (p *player) restart(args []string) {
	if s := p.service(args[0]); s != nil {
		p.replacePods("restart", s, 0, len(s.pods))
	}
}

func (p *player) delete(args []string) {
	if s := p.service(args[0]); s != nil && !p.partitioned {
		p.forget(s.id)
		p.replacePods("delete", s, 0, 0)
		p.declared = filter(p.declared, func(c call) bool { return !c.touches(s.id) })
		p.services = filter(p.services, func(other *service) bool { return other != s && other.shares != s })
	}
}

func (p *player) traffic(args []string) {
	p.sendTurn("traffic", filter(p.declared, func(c call) bool { return len(args) == 0 || c.client == args[0] }))
}

// stranger makes a call. If policy denies it, the next step may be about its alert, which takes a moment.
func (p *player) stranger(args []string) {
	c := parseCall(args)
	p.sendTurn("stranger", []call{c})

	s := cmp.Or(p.service(c.client), p.service(c.server))
	if v := p.matrix().verdicts[c]; v.passes == no && v.allowed() == no && c.protocol() == "TCP" && !p.partitioned {
		poll(longWait, func() bool {
			return slices.ContainsFunc(p.terminal.alerts(), func(a alert) bool {
				return strings.Contains(a.text, p.stored(s)) && (strings.Contains(a.text, fmt.Sprint(`"port":`, c.port)) || c.byName() && strings.Contains(a.text, c.server))
			})
		})
	}
}

func (p *player) awaitAlertOfKind(args []string) {
	hasKind := func(a alert) bool { return a.Kind == args[0] }
	if !poll(patience, func() bool { return slices.ContainsFunc(p.terminal.alerts(), hasKind) }) {
		must(fmt.Errorf("no alert has the kind %s", args[0]))
	}
}

// sendTurn makes those calls whose ends are running.
func (p *player) sendTurn(verb string, calls []call) {
	calls = filter(p.calls(), func(c call) bool { return slices.Contains(calls, c) })
	if len(calls) > 0 && !p.partitioned {
		p.turn(verb, func(t *turn) { p.makeCalls(t, calls) })
	}
}

func (p *player) audit(args []string) {
	if p.partitioned {
		return
	}
	p.audited = true
	p.turn("audit", func(t *turn) {
		t.sent = p.send(p.calls(), t.before)
		t.after = p.observeAgain(t.before, filter(p.calls(), call.byName))
		if len(args) == 0 { // it is not the last step
			p.awaitRecords(t)
		}
	})
}

// makeCalls sends real packets. Afterwards, explanations know the addresses of the names.
func (p *player) makeCalls(t *turn, calls []call) {
	t.sent = p.send(calls, t.before)
	t.after = p.observeAgain(t.before, filter(calls, call.byName))
	p.awaitRecords(t)
	p.awaitRecursor(t)
}

// awaitRecords waits until Bulkhead has recorded the connections of a turn, so that the next step does not depend on
// timing. It does not require them, because the laws are about what happens next.
func (p *player) awaitRecords(t *turn) {
	missing := filter(sortedCalls(t.sent), func(c call) bool {
		connects := !c.byName() || t.sent[c] || t.after.verdicts[c].egress == no && t.after.verdicts[c.lookup()].passes == yes
		return !c.isQuery() && connects
	})
	start := time.Now()
	poll(2*longWait, func() bool {
		edges := p.recorded()
		missing = filter(missing, func(c call) bool {
			return !slices.ContainsFunc(edges, func(e edge) bool {
				sameName := !c.byName() || len(e.Names) > 0 || time.Since(start) > longWait/4
				sameServer := sameName && p.includes(e.Server, "", c.server) || slices.Contains(e.Names, c.server) // it may have moved
				return e.Port == c.port && sameServer && (t.sent[c] || e.Denied > 0) && p.includes(e.Client, "", c.client)
			})
		})
		return len(missing) == 0
	})
	if len(missing) > 0 {
		p.note("  # not recorded: %v", missing)
	}
}

// recorded returns the edges that the user's commands know.
func (p *player) recorded() []edge {
	var graph struct{ Edges []edge }
	p.terminal.get("/v1/graph", &graph)
	return graph.Edges
}

func (p *player) move(args []string) {
	p.turn("move", func(t *turn) {
		t.moved = args[0]
		p.zone.move(t.moved)
	})
}

func (p *player) useResolver([]string) {
	if s := find(p.running(), func(s *service) bool { return s.resolves }); s != nil {
		p.resolver = s.pods[0].addrs[0]
		if !p.compose {
			p.resolver = netip.MustParseAddr(p.zone.family.dnsService)
		}
	}
}

// partition stops or restores the gossip between the hosts. The calls of the application still pass.
func (p *player) partition(cut bool) {
	if p.hostCount < 2 || p.partitioned == cut {
		return
	}
	verb, rules := "heal", "delete table inet cut"
	if cut {
		verb, rules = "partition", fmt.Sprintf(`table inet cut {
			chain in { type filter hook input priority 0; th dport %s reject; }
			chain out { type filter hook output priority 0; th dport %[1]s reject; }
		}`, gossipPort)
	}
	p.flight.close() // the hosts of a partition have no common verdicts
	p.turn(verb, func(*turn) {
		p.hosts[1].run("nft -f -", rules)
		p.partitioned = cut
	})
}
