package story

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

// nodeEvents are what an autoscaler, an upgrade or a cloud does to the nodes of Kubernetes.
var nodeEvents = []*action{
	{name: "add-node", weight: 1, take: (*player).addNode, draw: func(g *generator) []string {
		return g.only(g.kubernetes && len(g.hosts) < maxNodes, "add-node")
	}},
	// A new machine takes over the pods of the Nth node. With reuse it has the same name and address, as a reimaged one
	// does. With early, its pods start before its daemon, which needs NRI.
	{name: "replace-node", args: "N drained|killed|lingering|reimaged [reuse] [early]", weight: 8, take: (*player).replaceNode,
		draw: func(g *generator) []string {
			how := g.pick("drained", "drained reuse", "killed", "killed reuse", "lingering", "reimaged") + g.maybe(0.3, " early")
			return g.only(g.kubernetes && len(g.hosts) > 1, fmt.Sprint("replace-node ", 1+g.IntN(len(g.hosts)), " ", how))
		}},
	// The service restarts, and its new pod gets the address of a deleted node.
	{name: "reuse-address", args: "SERVICE", weight: 4, take: (*player).reuseAddress, draw: func(g *generator) []string {
		return g.only(g.vacated != nil, "reuse-address "+g.service().id)
	}},
}

// maxNodes limits the nodes of a story, each of which has a daemon.
const maxNodes = 3

// replicationDelay is the age at which what a daemon has observed outlasts its machine.
const replicationDelay = 3 * time.Second

func (p *player) addNode([]string) {
	if !p.kubernetes {
		return
	}
	add := func(*turn) { p.boot(p.newMachine(0)) }
	if p.turns == 0 { // the application is still being set up
		add(nil)
		return
	}
	p.acrossReplacement("add-node", "", add)
}

// newMachine adds a host and its Node, without a daemon. If number is 0, it gets a new name and address.
func (w *world) newMachine(number int) *host {
	if number == 0 {
		w.numbered++
		number = w.numbered
	}
	h := w.newHost(number)
	w.hosts = append(w.hosts, h)
	w.wireHost(h)
	w.forgetNeighbour(h)
	w.routePods()
	w.engine.(*cluster).register(h)
	w.prepareRuntime(h)
	clear(w.routes) // the new node has no Services yet
	return h
}

// boot starts the daemon of a new node, and waits until it has joined.
func (w *world) boot(h *host) {
	h.startDaemon()
	w.engine.(*cluster).putDaemonPod(h)
	w.awaitMember(h)
}

// awaitMember waits until all nodes count a node as alive.
func (w *world) awaitMember(h *host) {
	await(h.name()+" to join", func() (any, bool) {
		for _, member := range w.hosts {
			if alive := member.aliveMembers(); !slices.Contains(alive, h.name()) || len(alive) < len(w.hosts) {
				return alive, false
			}
		}
		return nil, true
	})
}

func (h *host) aliveMembers() (names []string) {
	var status struct {
		Members []struct{ Node, State string }
	}
	h.get("/v1/cluster", &status)
	for _, m := range status.Members {
		if m.State == "alive" {
			names = append(names, m.Node)
		}
	}
	return names
}

func (p *player) replaceNode(args []string) {
	if !p.kubernetes || len(p.hosts) < 2 { // a cluster keeps its state only while one node remains
		return
	}
	n, _ := parsePorts(args[0])
	old, how := p.hosts[max(n-1, 0)%len(p.hosts)], args[1]
	number := 0
	if how == "reimaged" || slices.Contains(args, "reuse") && how != "lingering" {
		number = old.number
	}

	p.acrossReplacement("replace-node", old.name(), func(t *turn) {
		t.stopped = old.name()
		former := map[*service][]*pod{}
		for _, s := range filter(p.services, func(s *service) bool { return s.host == old }) {
			former[s] = s.pods
		}
		p.endMachine(old, how)

		next := p.newMachine(number)
		p.terminal = p.hosts[0]
		if number == 0 && how != "lingering" {
			p.vacated = old
		}
		configured := p.resolver
		isEarly := slices.Contains(args, "early") && next.nri != nil
		if !isEarly {
			p.boot(next)
		}
		for _, s := range filter(p.services, func(s *service) bool { return s.host == old }) {
			for s.host = next; len(s.pods) < len(former[s]) && t.refused == nil; {
				p.resolver = former[s][len(s.pods)].resolver // a pod that moves keeps its configuration
				t.refused = p.startPod(s)
			}
		}
		p.resolver = configured
		if isEarly {
			p.boot(next)
		}
	})
}

// endMachine ends a host and its pods, and deletes the objects that Kubernetes would.
func (p *player) endMachine(h *host, how string) {
	c := p.engine.(*cluster)
	own := filter(p.services, func(s *service) bool { return s.host == h })
	if how == "lingering" {
		c.beginRemoval(h)
	}

	var orphans []*pod
	if how == "drained" || how == "lingering" {
		for _, s := range own {
			p.stopPods(s, 0)
		}
		h.stopDaemon(syscall.SIGTERM)
	} else {
		time.Sleep(replicationDelay - time.Since(p.lastTurn))
		for _, s := range own {
			orphans, s.pods = append(orphans, s.pods...), nil
		}
		p.flight.end(func(s *stream) bool {
			return slices.ContainsFunc(s.pods, func(pod *pod) bool { return pod.host == h })
		})
		h.stopDaemon(syscall.SIGKILL)
	}

	p.hosts = filter(p.hosts, func(other *host) bool { return other != h })
	p.outside.ip("link del " + h.name())
	for _, pod := range orphans {
		p.noteStop(pod)
		pod.close()
	}
	h.close()
	must(os.RemoveAll(h.dir))

	for _, pod := range orphans {
		c.api.remove(podObject(pod))
	}
	c.unregister(h, how)
}

func (p *player) reuseAddress(args []string) {
	s := p.service(args[0])
	if p.vacated == nil || s == nil || len(s.pods) == 0 || s.resolves {
		return
	}
	for _, f := range p.families() {
		p.nextAddrs = append(p.nextAddrs, netip.MustParseAddr(fmt.Sprintf(f.link, p.vacated.number)))
	}
	p.vacated = nil
	p.restart(args)
}

// forgetNeighbour makes all others forget the link address of the machine that a host replaces. It leaves the other
// entries alone, because a flush drops the packets that wait for a resolution.
func (w *world) forgetNeighbour(h *host) {
	for _, from := range append([]*space{w.outside}, spacesOf(w.hosts)...) {
		for _, f := range w.families() {
			from.ip(fmt.Sprintf("neigh flush to "+f.link, h.number))
		}
	}
}

// routePods leads the addresses of all pods to their hosts.
func (w *world) routePods() {
	for _, from := range append([]*space{w.outside}, spacesOf(w.hosts)...) {
		var lines []string
		for i, f := range w.families() {
			for _, h := range filter(w.hosts, func(h *host) bool { return h.space != from }) {
				lines = append(lines, fmt.Sprintf("route replace "+f.podRange+" via "+f.link, h.number, h.number))
				for _, addrs := range h.borrowed {
					lines = append(lines, fmt.Sprintf("route replace %s via "+f.link, addrs[i], h.number))
				}
			}
		}
		from.ip(lines...)
	}
}

func spacesOf(hosts []*host) (out []*space) {
	for _, h := range hosts {
		out = append(out, h.space)
	}
	return out
}
