package flow

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// reviewer holds the usual behavior of clients, against which each edge is compared.
type reviewer struct {
	byClient      map[End][]*Edge
	callers       map[End]map[string]bool // namespaces that call a server
	ports         map[pair]int
	unconfirmed   map[pair]int      // those of ports that only the client's end has reported
	sendsUDP      map[pair]bool     // the client sends UDP requests to the server
	behindService map[target]bool   // ports that are behind a Service
	since         map[End]time.Time // when a service was first seen, at either end
	habits        map[End]habits
	all           habits // the habits of all clients together
	named         bool   // at least one edge to an outside host has a DNS name
	probes        map[Member]*Probe
	relations     relations

	transfers  map[Key]*transferPool
	clustered  map[End]bool  // the services that are stateful sets
	viaService map[pair]bool // the client calls the server through a Service
}

type pair struct{ client, server End }

// target is a port of a service.
type target struct {
	server   End
	protocol identity.Protocol
	port     uint16
}

// habits describes how a client usually calls servers. Calls that only a single workload made, long after its start, do
// not count.
type habits struct {
	viaService, bare int  // number of edges to pods behind a Service that use the Service, and that use the pod's address
	unnamed          bool // calls outside hosts by their addresses
	resolves         bool // makes DNS queries
	controller       bool // calls the Kubernetes API server from its start
}

func newReviewer(edges []Edge, v *identity.View) *reviewer {
	r := &reviewer{
		byClient: map[End][]*Edge{}, callers: map[End]map[string]bool{}, ports: map[pair]int{}, unconfirmed: map[pair]int{},
		sendsUDP: map[pair]bool{}, behindService: map[target]bool{}, since: map[End]time.Time{}, habits: map[End]habits{},
		probes: map[Member]*Probe{}, relations: relationsOf(edges), clustered: map[End]bool{}, viaService: map[pair]bool{},
		transfers: map[Key]*transferPool{},
	}
	if v != nil {
		for _, w := range v.Workloads {
			if w.IsStateful() {
				r.clustered[End{Kind: identity.Pod, Service: w.Service}] = true
			}
		}
		for _, k := range v.VIPKeys() {
			for _, b := range v.Backends(k) {
				r.behindService[target{EndOf(identity.Peer{Kind: identity.Pod, Workload: b.Workload}), k.Protocol, b.Port}] = true
			}
		}
	}
	for i := range edges {
		e := &edges[i]
		for _, end := range []End{e.Client, e.Server} {
			if at, seen := r.since[end]; e.First.After(minValidTime) && (!seen || e.First.Before(at)) {
				r.since[end] = e.First
			}
		}
		if e.Client.Kind == identity.Pod {
			r.byClient[e.Client] = append(r.byClient[e.Client], e)
		}
		if e.Count() > 0 && !e.Protocol.IsICMP() {
			if countsAsScan(e) {
				r.ports[pair{e.Client, e.Server}]++
			}
			if e.AtServer.Allowed == 0 {
				r.unconfirmed[pair{e.Client, e.Server}]++
			}
			if len(e.VIPs.Items) > 0 {
				r.viaService[pair{e.Client, e.Server}] = true
			}
			r.sendsUDP[pair{e.Client, e.Server}] = r.sendsUDP[pair{e.Client, e.Server}] || e.Protocol == identity.UDP
		}
		if e.Client.Kind == identity.Pod && e.Server.Kind == identity.Pod && e.Count() > 0 {
			if r.callers[e.Server] == nil {
				r.callers[e.Server] = map[string]bool{}
			}
			r.callers[e.Server][e.Client.Service.Namespace] = true
		}
		r.named = r.named || e.Server.Kind == identity.World && len(e.Names.Items) > 0
	}
	for client, list := range r.byClient {
		h := r.habitsOf(list)
		r.habits[client] = h
		r.all.viaService += h.viaService
		r.all.bare += h.bare
		r.findProbes(client.Service, list)
	}
	r.findTransfers(edges)
	return r
}

// countsAsScan reports whether an edge can be part of a scan. Answered calls to ephemeral ports
// cannot.
func countsAsScan(e *Edge) bool { return e.Port < ephemeralFirst || e.AtServer.Allowed == 0 }

// minValidTime is earlier than the time of any correctly set clock. A machine without a clock
// battery starts in 1970.
var minValidTime = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func (r *reviewer) habitsOf(list []*Edge) (h habits) {
	for _, e := range list {
		if e.Count() == 0 {
			continue
		}
		habit := e.habitual()
		switch {
		case callsAPIServer(e):
			h.controller = h.controller || e.Early || e.Adopted
		case e.Port == 53:
			h.resolves = true
		case e.Server.Kind == identity.World:
			h.resolves = h.resolves || len(e.Names.Items) > 0
			h.unnamed = h.unnamed || habit && len(e.Names.Items) == 0
		case len(e.VIPs.Items) > 0:
			h.viaService++
		case habit && e.AtClient.Allowed > 0 && r.behindService[target{e.Server, e.Protocol, e.Port}]:
			h.bare++
		}
	}
	return h
}

func callsAPIServer(e *Edge) bool {
	viaService := slices.ContainsFunc(e.VIPs.Items, func(it Seen[Dialled]) bool { return it.What.Name == "default/kubernetes" })
	return viaService || e.Server == End{Kind: identity.Network, Name: identity.APIServerName}
}

// findProbes finds the workloads of one client that tried many closed ports in a short time.
func (r *reviewer) findProbes(client identity.Service, list []*Edge) {
	type try struct {
		at     time.Time
		server End
	}
	tries := map[Member][]try{}
	for _, e := range list {
		// A datagram to a UDP client of this service may be a late reply instead of a probe.
		if e.Unanswered() && !(e.Protocol == identity.UDP && r.sendsUDP[pair{e.Server, e.Client}]) {
			for _, it := range e.Clients.Items {
				tries[it.What] = append(tries[it.What], try{it.At, e.Server})
			}
		}
	}
	for who, of := range tries {
		slices.SortFunc(of, func(a, b try) int { return cmp.Or(a.at.Compare(b.at), a.server.Compare(b.server)) })
		for i := probePorts - 1; i < len(of); i++ {
			if first := of[i-probePorts+1]; of[i].at.Sub(first.at) <= probeWindow {
				r.probes[who] = &Probe{Client: who, Service: client, Server: first.server, Ports: len(of), First: first.at, Last: of[len(of)-1].at}
				break
			}
		}
	}
}
