package flow

import (
	"cmp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// reviewer holds the usual behavior of clients, against which each edge is compared.
type reviewer struct {
	byClient      map[End][]*Edge
	callers       map[End]map[string]bool // namespaces that call a server
	ports         map[pair]int            // number of called ports that can be part of a scan
	unconfirmed   map[pair]int            // number of called ports for which the server's end has reported no allowed connection
	sendsUDP      map[pair]bool           // the client sends UDP requests to the server
	behindService map[target]bool         // ports that are behind a Service
	since         map[End]time.Time       // when a service was first seen, at either end
	habits        map[End]habits
	all           habits // the habits of all clients together
	named         bool   // at least one edge to an outside host has a DNS name
	probes        map[Member]*Probe
	relations     relations

	transfers  map[Key]*transferPool
	clustered  map[End]bool  // the services that are stateful sets
	viaService map[pair]bool // the client calls the server through a Service

	words directory.Words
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
	viaService int  // number of edges that go through a Service
	direct     int  // number of edges that go to a pod's own address, although the port is behind a Service
	unnamed    bool // calls outside hosts by their addresses
	resolves   bool // makes DNS queries
	controller bool // calls the Kubernetes API server from its start
}

func newReviewer(edges []Edge, v *identity.View) *reviewer {
	r := &reviewer{
		words:         directory.WordsOf(v),
		byClient:      map[End][]*Edge{},
		callers:       map[End]map[string]bool{},
		ports:         map[pair]int{},
		unconfirmed:   map[pair]int{},
		sendsUDP:      map[pair]bool{},
		behindService: map[target]bool{},
		since:         map[End]time.Time{},
		habits:        map[End]habits{},
		probes:        map[Member]*Probe{},
		relations:     relationsOf(edges),
		clustered:     map[End]bool{},
		viaService:    map[pair]bool{},
		transfers:     map[Key]*transferPool{},
	}
	if v != nil {
		r.indexView(v)
	}
	for i := range edges {
		r.indexEdge(&edges[i])
	}
	for client, list := range r.byClient {
		h := r.habitsOf(list)
		r.habits[client] = h
		r.all.viaService += h.viaService
		r.all.direct += h.direct
		r.findProbes(client.Service, list)
	}
	r.findTransfers(edges)
	return r
}

// indexView records the stateful sets, and the ports behind Services.
func (r *reviewer) indexView(v *identity.View) {
	for _, w := range v.Workloads {
		if w.IsStateful() {
			r.clustered[End{Kind: identity.Pod, Service: w.Service}] = true
		}
	}
	for _, k := range v.VIPKeys() {
		for _, b := range v.Backends(k) {
			server := EndOf(identity.Peer{Kind: identity.Pod, Workload: b.Workload})
			r.behindService[target{server, k.Protocol, b.Port}] = true
		}
	}
}

func (r *reviewer) indexEdge(e *Edge) {
	if e.First.After(minValidTime) {
		for _, end := range []End{e.Client, e.Server} {
			if at, seen := r.since[end]; !seen || e.First.Before(at) {
				r.since[end] = e.First
			}
		}
	}
	if e.Client.Kind == identity.Pod {
		r.byClient[e.Client] = append(r.byClient[e.Client], e)
	}
	if e.Server.Kind == identity.World && len(e.Names.Items) > 0 {
		r.named = true
	}
	if e.Count() == 0 {
		return
	}
	if e.Client.Kind == identity.Pod && e.Server.Kind == identity.Pod {
		if r.callers[e.Server] == nil {
			r.callers[e.Server] = map[string]bool{}
		}
		r.callers[e.Server][e.Client.Service.Namespace] = true
	}
	if !e.Protocol.IsICMP() {
		r.indexPort(e)
	}
}

// indexPort records how the client of an allowed edge uses the ports of its server.
func (r *reviewer) indexPort(e *Edge) {
	p := pair{e.Client, e.Server}
	if countsAsScan(e) {
		r.ports[p]++
	}
	if e.AtServer.Allowed == 0 {
		r.unconfirmed[p]++
	}
	if len(e.VIPs.Items) > 0 {
		r.viaService[p] = true
	}
	if e.Protocol == identity.UDP {
		r.sendsUDP[p] = true
	}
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
			if len(e.Names.Items) > 0 {
				h.resolves = true
			} else if habit {
				h.unnamed = true
			}
		case len(e.VIPs.Items) > 0:
			h.viaService++
		case habit && e.AtClient.Allowed > 0 && r.behindService[target{e.Server, e.Protocol, e.Port}]:
			h.direct++
		}
	}
	return h
}

func callsAPIServer(e *Edge) bool {
	return e.dialledAs("default/kubernetes") || e.Server == apiServer
}

// findProbes finds the workloads of one client that tried many closed ports in a short time.
func (r *reviewer) findProbes(client identity.Service, list []*Edge) {
	type attempt struct {
		at     time.Time
		server End
	}
	byWorkload := map[Member][]attempt{}
	for _, e := range list {
		// A datagram to a UDP client of this service may be a late reply instead of a probe.
		mayBeReply := e.Protocol == identity.UDP && r.sendsUDP[pair{e.Server, e.Client}]
		if !e.Unanswered() || mayBeReply {
			continue
		}
		for _, seen := range e.Clients.Items {
			byWorkload[seen.What] = append(byWorkload[seen.What], attempt{at: seen.At, server: e.Server})
		}
	}
	for workload, attempts := range byWorkload {
		slices.SortFunc(attempts, func(a, b attempt) int { return cmp.Or(a.at.Compare(b.at), a.server.Compare(b.server)) })
		for i := 0; i+probePorts <= len(attempts); i++ {
			first := attempts[i]
			if attempts[i+probePorts-1].at.Sub(first.at) <= probeWindow {
				r.probes[workload] = &Probe{
					Client:  workload,
					Service: client,
					Server:  first.server,
					Ports:   len(attempts),
					First:   first.at,
					Last:    attempts[len(attempts)-1].at,
				}
				break
			}
		}
	}
}
