package exposure

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/portset"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The peers that are no parties.
const (
	anyone        = "anyone" // of an end that blocks nothing
	itself        = "itself"
	nodeProcesses = "processes of the node" // unlike the peer "node", without the containers in its network
)

// permission is an [api.Permission] whose ports are still a set.
type permission struct {
	api.Permission
	ports portset.Set
	width int // orders excess by how many peers it admits; 0 for the other classes
}

func (p permission) row() api.Permission {
	p.Ports = p.ports.Text()
	return p.Permission
}

// compareExcess orders permissions by how much they admit: first by their peers, then by their ports.
func compareExcess(a, b permission) int {
	if a.width != b.width || a.width == 0 {
		return a.width - b.width
	}
	return a.portCount() - b.portCount()
}

// portCount returns the number of ports. Outgoing DNS does not count, because a service can look up names anyway.
func (p permission) portCount() (n int) {
	ports := p.ports
	if p.Direction == policy.Egress.String() {
		ports = ports.Without(effect.DNSPorts)
	}
	for _, span := range ports {
		n += int(span.High-span.Low) + 1
	}
	return n
}

// The widths of excess.
const (
	onePeer = iota + 1
	namespaceWide
	clusterWide
	worldWide
	unlimited
)

func (s *survey) widthOf(peer *effect.Party) int {
	switch {
	case peer.Kind == effect.World:
		return worldWide
	case peer == s.universe.Stranger:
		return clusterWide
	case peer.Kind == effect.Future:
		return namespaceWide
	}
	return onePeer
}

// listing collects the permissions of an end, and merges those that differ only in their ports.
type listing struct {
	*end
	list  []permission
	index map[[4]string]int
}

func (l *listing) add(peer, rule string, x share, width int) {
	key := [4]string{peer, rule, x.class, x.reason}
	if i, found := l.index[key]; found {
		l.list[i].ports = l.list[i].ports.Or(x.ports)
		return
	}
	if x.class != api.ClassExcess {
		width = 0
	}
	l.index[key] = len(l.list)
	l.list = append(l.list, permission{ports: x.ports, width: width, Permission: api.Permission{
		Direction: l.direction.String(), Workload: l.subject.Variant, Peer: peer, Class: x.class, Rule: rule, Reason: x.reason,
		Held: x.explanation == awaitsDecision, Refused: x.explanation == wasRefused,
	}})
}

// permissions lists everything that an end lets pass.
func (e *end) permissions() []permission {
	l := listing{end: e, list: make([]permission, 0, len(e.traffic.pods)), index: make(map[[4]string]int, len(e.traffic.pods))}
	if why := e.unenforced(); why != "" {
		l.add(anyone, "", share{explanation{api.ClassExcess, why}, portset.All}, unlimited)
	}

	except := map[string][]*effect.Party{}
	parties := map[string]*effect.Party{}
	listed := map[string]bool{}
	for _, peer := range e.withTraffic(e.peers) {
		listed[peer.Name] = true
		parties[peer.String()] = peer
		inherited, isException := e.inherited(peer)
		for wider := peer.Parent; isException && wider != nil; wider = wider.Parent {
			except[wider.String()] = append(except[wider.String()], peer)
		}
		l.addPeer(peer, inherited)
	}
	l.addHosts(listed)
	l.addBuiltIns()

	for i := range l.list {
		p := &l.list[i]
		excepted := effect.Together(except[p.Peer])
		for _, x := range excepted {
			p.Except = append(p.Except, x.String())
		}
		p.Display.Except = effect.DisplayAll(e.survey.universe.Words, excepted)
		if peer := parties[p.Peer]; peer != nil {
			p.Display.Peer = apirow.IfOther(peer.Display(e.survey.universe.Words), p.Peer)
		}
	}
	return l.list
}

// withTraffic returns some peers, the services that the end has traffic with, and the ancestors of all of them.
func (e *end) withTraffic(peers []*effect.Party) (out []*effect.Party) {
	peers = slices.Clip(peers)
	for _, service := range e.traffic.pods {
		peers = append(peers, e.survey.universe.Of(service)...)
	}
	seen := map[*effect.Party]bool{}
	for _, p := range peers {
		for ; p != nil && !seen[p]; p = p.Parent {
			seen[p] = true
			out = append(out, p)
		}
	}
	return out
}

// inherited returns the ports that a peer has as a member of its parent. A peer that lacks some of them is an exception,
// and inherits none.
func (e *end) inherited(peer *effect.Party) (ports portset.Set, isException bool) {
	if peer.Parent == nil {
		return nil, false
	}
	ports = e.allowed(peer.Parent)
	for _, r := range e.rulingsFor(peer) {
		if !r.Allow && len(ports.And(r.Ports).Without(e.allowed(peer))) > 0 {
			return nil, true
		}
	}
	return ports, false
}

// addPeer lists the permissions of a peer. It omits the inherited ports, except those that its own edges explain.
func (l *listing) addPeer(peer *effect.Party, inherited portset.Set) {
	for _, u := range l.traffic.byName[peer.Name] {
		inherited = inherited.Without(u.port)
	}
	for _, r := range l.rulingsFor(peer) {
		r.Ports = r.Ports.Without(inherited)
		if r.Allow && len(r.Ports) > 0 {
			for _, x := range l.classify(peer, r) {
				l.add(peer.String(), r.Rule, x, l.survey.widthOf(peer))
			}
		}
	}
}

// addBuiltIns lists the permissions of the built-in rules whose clients are no parties.
func (l *listing) addBuiltIns() {
	if l.direction != policy.Ingress || l.deniesNothing() {
		return
	}
	implicit := explanation{class: api.ClassImplicit}
	l.add(itself, policy.BuiltInSelf, share{implicit, portset.All}, 0)

	w, view := l.subject.Workload, l.survey.State.View
	c := policy.Connection{Client: identity.Peer{Kind: identity.Node}, Server: resolve.PodPeer(w), Protocol: identity.TCP}
	if addrs := view.NodeOf(w); len(addrs) > 0 {
		c.Client.Addr = addrs[0]
	}
	for _, c.Port = range w.ProbePorts {
		if l.survey.set.EvaluateSide(view, c, policy.Ingress).Rule == policy.BuiltInProbe {
			l.add(nodeProcesses, policy.BuiltInProbe, share{implicit, portset.Range(c.Protocol, c.Port, c.Port)}, 0)
		}
	}
}

// addHosts lists the outside hosts with traffic that no rule names by themselves.
func (l *listing) addHosts(listed map[string]bool) {
	for _, u := range l.traffic.others {
		names := u.hostNames()
		isExample := u.peer.Addr == directory.SomeWorld && len(u.names) == 0
		if u.peer.Kind != identity.World || isExample || slices.ContainsFunc(names, func(name string) bool { return listed[name] }) {
			continue
		}
		if r := l.rulingOn(l.survey.set, u); r.Allow {
			l.add(names[0], r.Rule, share{u.explanation(), u.port}, onePeer)
		}
	}
}

// rulingOn decides a use whose peer is not a pod.
func (e *end) rulingOn(set *policy.Set, u use) policy.Ruling {
	for _, r := range set.End(e.survey.State.View, e.subject.Workload, e.direction).Rulings(u.peer, u.names) {
		if len(r.Ports.And(u.port)) > 0 {
			return r
		}
	}
	return policy.Ruling{}
}
