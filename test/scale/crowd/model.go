package crowd

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// The layout of the cluster.
const (
	PodsPerNode = 30
	// NodeBlock has the addresses of the members, which the caller must route to the loopback interface.
	NodeBlock = "172.16.0.0/16"
	// Port is the port of gossip.
	Port = 7946
	// Connections is the number of connections of each pod to each of its servers, until its member refreshes.
	Connections = 12345

	namespaceServices = 20
	serverPort        = 8080
)

// serverSteps are the distances from a service to those that it calls, within its namespace.
var serverSteps = [...]int{1, 3, 7, 12}

// began is when the first call was seen.
var began = time.Now().Add(-72 * time.Hour).UTC()

// Model is a cluster in which each service calls four others, so that each pod takes part in eight calls.
type Model struct {
	Nodes    int
	Services int // a multiple of 20
}

// Calls returns the number of distinct calls.
func (m Model) Calls() int { return m.Services * len(serverSteps) }

// Pod is a pod of a member.
type Pod struct {
	Service identity.Service
	Serial  int
	Addr    netip.Addr
}

func (p Pod) name() string { return podName(p.Service, p.Serial) }

func podName(s identity.Service, serial int) string {
	return fmt.Sprintf("%s-7d4b9c8f6d-%05x", s.Name, serial)
}

// NodeName returns the name of a member.
func NodeName(node int) string { return fmt.Sprintf("worker-%04d.example.internal", node) }

// NodeAddr returns the address of a member.
func NodeAddr(node int) netip.Addr { return offset([4]byte{172, 16, 0, 1}, node) }

func offset(a [4]byte, n int) netip.Addr {
	binary.BigEndian.PutUint32(a[:], binary.BigEndian.Uint32(a[:])+uint32(n))
	return netip.AddrFrom4(a)
}

// serviceOf spreads the replicas of a service over the nodes.
func (m Model) serviceOf(serial int) int { return serial * 7919 % m.Services }

func service(number int) identity.Service {
	return identity.Service{Namespace: fmt.Sprint("team", number/namespaceServices), Name: fmt.Sprint("service", number)}
}

// Pods returns the pods of a member.
func (m Model) Pods(node int) (out []Pod) {
	for i := range PodsPerNode {
		serial := node*PodsPerNode + i
		out = append(out, Pod{service(m.serviceOf(serial)), serial, offset([4]byte{10, 128, 0, 2}, node*64+i)})
	}
	return out
}

// Edges returns the graph of a member whose calls are all in use at a time.
func (m Model) Edges(node int, at time.Time, connections uint64) []flow.Edge {
	var edges []flow.Edge
	for _, p := range m.Pods(node) {
		own := m.serviceOf(p.Serial)
		neighbor := func(step int) int { return own - own%namespaceServices + (own+step)%namespaceServices }
		for _, step := range serverSteps {
			out, tally := edge(own, neighbor(step), p.Serial, at, connections)
			out.AtClient = tally
			in, tally := edge(neighbor(namespaceServices-step), own, p.Serial, at, connections)
			in.AtServer = tally
			edges = append(edges, out, in)
		}
	}
	g := flow.NewGraph(flow.Limits{}) // both ends of a call may be on the node
	g.Restore(edges)
	return g.Edges()
}

// edge returns a call of a pod, and the counts of its end. Times and volumes vary, because equal ones would compress too well.
func edge(client, server, serial int, at time.Time, connections uint64) (flow.Edge, flow.Tally) {
	random := rand.New(rand.NewPCG(uint64(serial), uint64(client)<<32|uint64(server)))
	first := began.Add(time.Duration(random.Int64N(int64(10 * time.Second))))
	last := at.Add(-time.Duration(random.Int64N(int64(10 * time.Second)))).UTC()
	end := func(number int) (flow.End, flow.Earliest[flow.Member]) {
		s := service(number)
		seen := flow.Seen[flow.Member]{What: flow.Member{Namespace: s.Namespace, Name: podName(s, serial)}, At: first}
		return flow.End{Kind: identity.Pod, Service: s}, flow.Earliest[flow.Member]{Items: []flow.Seen[flow.Member]{seen}}
	}

	use := first.Unix() / 15
	e := flow.Edge{First: first, Last: last, Early: true, Times: flow.Occasions{use, use + 1, use + 2, use + 3}}
	e.Protocol, e.Port = identity.TCP, serverPort
	e.Client, e.Clients = end(client)
	e.Server, e.Servers = end(server)
	return e, flow.Tally{Allowed: connections, Bytes: connections * random.Uint64N(100_000), Heard: last.UnixNano()}
}
