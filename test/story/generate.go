package story

import (
	"math/rand/v2"
	"slices"
)

// dice make random choices.
type dice struct{ *rand.Rand }

func (d dice) chance(p float64) bool      { return d.Float64() < p }
func (d dice) pick(list ...string) string { return list[d.IntN(len(list))] }

// maybe sometimes returns a text.
func (d dice) maybe(p float64, text string) string {
	if d.chance(p) {
		return text
	}
	return ""
}

// weighted returns an index, with a probability in proportion to its weight.
func (d dice) weighted(weights []int) int {
	total := 0
	for _, w := range weights {
		total += w
	}
	n := d.IntN(total)
	return slices.IndexFunc(weights, func(w int) bool { n -= w; return n < 0 })
}

// A generator draws the steps of a story while it is played.
type generator struct {
	*player
	dice
	recent []call // that were drawn; a fault often needs several steps about one call
}

// favoured are the actions that every story favours.
var favoured []string

// drawsPerStory is the number of actions after the setup.
const drawsPerStory = 14

// lastChanges is the number of changes with which a story concludes.
const lastChanges = 4

// generate plays the story of a seed on a platform.
func generate(seed uint64, platform string) result { return perform(drawStory(seed, platform)) }

// drawStory returns the story of a seed without its steps, and the script that draws those.
func drawStory(seed uint64, platform string) (story, script) {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	s := story{platform: platform, kernel: drawKernel(seed)}
	for _, o := range networkOptions {
		var drawn bool
		if o.clusterOnly {
			drawn = platforms[platform].kubernetes && rand.New(rand.NewPCG(seed, 3)).Float64() < o.chance
		} else if o.podsOnly { // with other dice, so that the remaining draws of a seed are the same on all platforms
			drawn = !platforms[platform].compose && rand.New(rand.NewPCG(seed, 1)).Float64() < o.chance
		} else {
			drawn = d.chance(o.chance)
		}
		if drawn && !slices.Contains(s.network, o.excludes) && !platforms[platform].ownNetwork {
			s.network = append(s.network, o.name)
		}
	}

	return s, func(p *player, take func(steps ...string)) {
		g := &generator{player: p, dice: d}
		g.met("platform " + s.platform)
		if s.kernel != "" {
			g.met("kernel " + s.kernel)
		}
		for _, name := range s.network {
			g.met("network " + name)
		}
		g.setUp(take, dice{rand.New(rand.NewPCG(seed, 4))})

		// Each story favours some actions and lacks others, which finds more than an even mix.
		all := drawnIn(g.platform)
		var weights []int
		for _, a := range all {
			factor := []int{0, 1, 1, 4}[g.IntN(4)]
			if slices.Contains(favoured, a.name) {
				factor = 16
			}
			weights = append(weights, a.weight*factor)
		}
		heeding := dice{rand.New(rand.NewPCG(seed, 15))}
		g.heed(take, heeding)
		losing := dice{rand.New(rand.NewPCG(seed, 16))}
		take(g.losses(losing)...)

		draws := drawsPerStory
		if g.slow {
			draws = draws * 3 / 2
		}
		for i := 0; i < draws; {
			now := slices.Clone(weights)
			for k, a := range all {
				if a.apt != nil && a.apt(g) {
					now[k] *= 4
				}
			}
			a := all[g.weighted(now)]
			if steps := a.draw(g); len(steps) > 0 {
				g.met(a.name)
				take(steps...)
				g.heed(take, heeding)
				if i++; i == freezeAt(seed) {
					g.met("freeze-daemon")
					take("freeze-daemon")
				}
			}
		}
		take(g.losses(losing)...)
		g.conclude(take)
		take(g.lastQuarantine()...)
		g.heedQuarantine(take, heeding)
	}
}

// drawnIn returns the actions that the stories of a platform draw from.
func drawnIn(p platform) []*action {
	if p.kubernetes {
		return allActions()
	}
	return slices.Concat(events, commands)
}

// setUp deploys an application and existing policies. Most stories then protect it, because that is where they get interesting.
// other draws how the user begins.
func (g *generator) setUp(take func(steps ...string), other dice) {
	if g.kubernetes {
		take(slices.Repeat([]string{"add-node"}, []int{0, 1, 1, 1, 1, 2}[g.IntN(6)])...)
	}
	for _, part := range parts {
		if steps := part.steps(g); g.chance(part.chance) && len(steps) > 0 {
			g.met(part.name)
			take(steps...)
		}
	}
	take(g.only(g.chance(0.95), "traffic")...)
	if g.chance(0.7) { // in the other stories, calls can become idle
		g.met("keep-calling")
		take("keep-calling")
	}

	for range []int{0, 0, 1, 1, 2, 3}[g.IntN(6)] {
		take(g.policy())
	}
	if !g.team && !g.folder && g.chance(0.3) {
		take(g.command(projects[0], "mode enforce"))
	}

	if g.chance(0.75) {
		if !g.team && !g.folder && other.chance(0.4) {
			g.met("attend")
			take("attend " + projects[0] + " " + other.pick("narrow", "narrow", "keep"))
		} else if !g.team && other.chance(0.3) {
			g.met("unidentified")
			take("unidentified shop/db " + other.pick("addresses", "nobody"))
		}
		take(g.finish(projects[0]))
		take(g.only(g.world.service("ops/mon") != nil && !g.team && g.chance(0.5), g.finish("ops"))...)
		if g.chance(0.5) {
			g.met("protect-lookups")
			take(slices.Repeat([]string{g.command(projects[0], "protect --accept %s --lookups", risks) + g.out()}, 2)...)
		}
	}
}

// conclude changes the policies a few more times, with every call of the matrix in flight. No later step depends on
// what those calls teach.
func (g *generator) conclude(take func(steps ...string)) {
	if g.folder {
		take(g.syncs()...)
		return
	}
	take("keep-calling", "audit")
	take(g.only(g.hostCount > 1, "login 1", "rewrite split", "rewrite "+g.pick("rename", "swap"))...)
	for range lastChanges {
		take(g.pick(append(g.rollback(), "rewrite "+g.pick(rewriteNames...))...))
	}
}

// restrictsLookups reports whether policy denies a lookup.
func (g *generator) restrictsLookups() bool {
	return slices.ContainsFunc(g.calls(), func(c call) bool { return c.port == lookup && g.matrix().verdicts[c].egress == no })
}

// hasIdleService reports whether a service has no pod.
func (g *generator) hasIdleService() bool {
	return slices.ContainsFunc(g.services, func(s *service) bool { return len(s.pods) == 0 })
}

// met records that the story has a part, for the report.
func (g *generator) met(name string) { g.counts[partCounter(name)] = 1 }

// only returns steps if a condition holds.
func (g *generator) only(condition bool, steps ...string) []string {
	if condition {
		return steps
	}
	return nil
}

func (g *generator) family() family { return g.families()[g.IntN(len(g.families()))] }

// own returns the services that the user may manage.
func (g *generator) own(list []*service) []*service {
	if mine := filter(list, func(s *service) bool { return s.project == projects[0] }); g.team && len(mine) > 0 {
		return mine
	}
	return list
}

// service returns a running service.
func (g *generator) service() *service {
	list := g.own(g.running())
	return list[g.IntN(len(list))]
}

// anyService returns a service, which may be stopped or have no network of its own.
func (g *generator) anyService() *service {
	list := g.own(g.services)
	if unusual := filter(list, func(s *service) bool { return len(s.pods) == 0 || s.shares != nil }); len(unusual) > 0 && g.chance(0.5) {
		list = unusual
	}
	return list[g.IntN(len(list))]
}

func (g *generator) project() string { return g.service().project }

// ownEnd returns an end of a call that is a service.
func (g *generator) ownEnd(c call) string {
	if isService(c.client) {
		return c.client
	}
	return c.server
}

// spell returns one of the names of an end, for a command with -n project.
func (g *generator) spell(end, project string) string {
	if g.team {
		project = projects[0]
	}
	if s := g.world.service(end); s != nil {
		return g.pick(g.spellings(s, project)...)
	}
	return end
}

// call returns a call of the matrix. It prefers those of the application, and those that were drawn before.
func (g *generator) call() call {
	cells := filter(g.calls(), func(c call) bool { return !g.team || c.inProject(projects[0]) })
	among := func(list []call) []call { return filter(cells, func(c call) bool { return slices.Contains(list, c) }) }
	between := filter(cells, func(c call) bool { return isService(c.client) && isService(c.server) })
	nearby := filter(cells, func(c call) bool {
		return slices.ContainsFunc(g.recent, func(r call) bool { return r.server == c.server && r.port == c.port })
	})
	named := filter(cells, call.byName)

	lists := [][]call{among(g.declared), among(g.recent), nearby, between, named, cells}
	list := lists[g.IntN(len(lists))]
	if len(list) == 0 {
		list = g.calls()
	}
	return list[g.IntN(len(list))]
}

// callThat returns a call, mostly one that policy allows or one that it denies.
func (g *generator) callThat(allowed answer) call {
	c := g.call()
	for tries := 0; tries < 6 && g.matrix().verdicts[c].allowed() != allowed; tries++ {
		c = g.call()
	}
	g.recent = append(g.recent, c)
	return c
}
