package flow

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// truth is the graph.yaml of a public demo shop: its services, and every edge that its manifests
// and code show.
type truth struct {
	Services []struct {
		Name, Namespace string
		Labels          identity.Labels
		Ports           []struct {
			Name     string
			Port     uint16
			Protocol string
		}
		VIPs []struct {
			Name         string
			Port, Target uint16
			Protocol     string
		}
	}
	External []struct{ Name, Address string }
	Edges    []struct {
		From, To string
		Port     uint16
		Protocol string
		When     string
	}
}

const shops = "../test/eval/shops"

func shopNames(t *testing.T) (out []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(shops, "*", "graph.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatal("no shops", err)
	}
	for _, f := range files {
		out = append(out, filepath.Base(filepath.Dir(f)))
	}
	return out
}

// shop is a demo shop with workloads, addresses and traffic that uses every true edge.
type shop struct {
	truth truth
	view  *identity.View
	peers map[string][]netip.Addr // by name in graph.yaml: the addresses of a service's two workloads, or of an outside host
	log   []event
	want  map[Key]bool
}

const (
	nodeAddr     = "10.1.0.1"
	resolverAddr = "10.96.0.10"
)

func openShop(t testing.TB, name string) *shop {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(shops, name, "graph.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	s := &shop{peers: map[string][]netip.Addr{}, want: map[Key]bool{}}
	if err := yaml.Unmarshal(data, &s.truth); err != nil {
		t.Fatal(err)
	}
	s.view = s.populate().View()
	s.runTraffic(t)
	return s
}

// populate creates two workloads for each service, and the Services in front of them.
func (s *shop) populate() *identity.Index {
	ix := identity.NewIndex("node-a")
	ix.SetNode([]netip.Addr{netip.MustParseAddr(nodeAddr)})
	ix.SetResolvers([]netip.Addr{netip.MustParseAddr(resolverAddr)})
	ix.SetNetworks(nil)
	ix.SetPodBlocks([]netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")})
	var front []identity.KubeService
	for i, svc := range s.truth.Services {
		var ports []identity.ContainerPort
		for _, p := range svc.Ports {
			proto, _ := identity.ParseProtocol(p.Protocol)
			ports = append(ports, identity.ContainerPort{Name: p.Name, Protocol: proto, Port: p.Port})
		}
		for n, suffix := range []string{"7d9f8c6b5-x2x4z", "7d9f8c6b5-q8v7k"} {
			a := netip.AddrFrom4([4]byte{10, 1, byte(1 + n), byte(10 + i)})
			s.peers[svc.Name] = append(s.peers[svc.Name], a)
			labels := identity.Labels{"pod-template-hash": "7d9f8c6b5"}
			maps.Copy(labels, svc.Labels)
			pod := svc.Name + "-" + suffix
			ix.Upsert(identity.Workload{ID: fmt.Sprintf("%s-%d", svc.Name, n), Namespace: svc.Namespace, Name: pod, Node: "node-a",
				Labels: labels, Service: identity.ServiceOfPod(svc.Namespace, pod, identity.Owner{}, labels, nil), Addrs: []netip.Addr{a},
				Ports: ports, Local: true, Source: identity.SourceCNI, Since: morning.Add(-time.Hour)})
		}
		for j, v := range svc.VIPs {
			proto, _ := identity.ParseProtocol(v.Protocol)
			addr := netip.AddrFrom4([4]byte{10, 96, byte(1 + j), byte(10 + i)})
			if svc.Name == "kube-dns" {
				addr = netip.MustParseAddr(resolverAddr)
			}
			front = append(front, identity.KubeService{Namespace: svc.Namespace, Name: v.Name, Selector: svc.Labels,
				Addrs: []netip.Addr{addr}, Ports: []identity.ServicePort{{Protocol: proto, Port: v.Port, Target: v.Target}}})
		}
	}
	ix.SetServices(front)
	for i, x := range s.truth.External {
		a := netip.AddrFrom4([4]byte{198, 51, 100, byte(1 + i)})
		switch x.Address {
		case "node":
			a = netip.MustParseAddr(nodeAddr)
		case "":
		default:
			a = netip.MustParseAddr(x.Address)
		}
		s.peers[x.Name] = []netip.Addr{a}
	}
	s.peers["node"] = []netip.Addr{netip.MustParseAddr(nodeAddr)}
	s.peers["world"] = []netip.Addr{netip.MustParseAddr("203.0.113.5")}
	return ix
}

// runTraffic records a call from every client workload to every server workload of each edge,
// through a Service if there is one. Both ends report it.
func (s *shop) runTraffic(t testing.TB) {
	now := morning
	for _, e := range s.truth.Edges {
		proto, err := identity.ParseProtocol(e.Protocol)
		if err != nil {
			t.Fatal(err)
		}
		for i, client := range s.peers[e.From] {
			server := s.peers[e.To][i%len(s.peers[e.To])]
			now = now.Add(time.Second)
			if s.view.Peer(client).Kind == identity.Pod {
				dialled, port := s.dialled(e.To, server, proto, e.Port)
				s.record(policy.Egress, now, client, dialled, proto, port)
			}
			if s.view.Peer(server).Kind == identity.Pod {
				s.record(policy.Ingress, now, client, server, proto, e.Port)
			}
			from := EndOf(s.view.Peer(client))
			if from.Kind == identity.World {
				from = End{} // a client on the internet
			}
			s.want[Key{from, EndOf(s.view.Peer(server)), proto, e.Port}] = true
		}
	}
}

// dialled returns the Service address and port that lead to a container port, if there are any.
func (s *shop) dialled(service string, server netip.Addr, proto identity.Protocol, target uint16) (netip.Addr, uint16) {
	for _, k := range s.view.VIPKeys() {
		for _, b := range s.view.Backends(k) {
			if k.Protocol == proto && b.Port == target && slices.Contains(b.Workload.Addrs, server) {
				return k.Addr, k.Port
			}
		}
	}
	return server, target
}

func (s *shop) record(dir policy.Direction, at time.Time, client, server netip.Addr, proto identity.Protocol, port uint16) {
	s.log = append(s.log, event{
		record: Record{Time: at, Event: NewConnection, Direction: dir, Client: client, Server: server, Protocol: proto,
			ClientPort: uint16(32768 + len(s.log)), Port: port, Verdict: policy.Allow, Count: 1},
		client: s.view.Peer(client), server: s.view.Peer(server),
		backends: s.view.Backends(identity.VIPKey{Addr: server, Protocol: proto, Port: port}),
	})
}

// TestTruth checks for each demo shop that the learned graph equals the true one in every order of
// the records. The generated policies must allow every true edge, and deny every other combination
// of services and ports in which an end is isolated.
func TestTruth(t *testing.T) {
	for _, name := range shopNames(t) {
		t.Run(name, func(t *testing.T) {
			s := openShop(t, name)
			first := map[Format]string{}
			for order, log := range arrangements(s.log) {
				edges := replay(t, log, Limits{}).Edges()
				got := map[Key]bool{}
				for _, e := range edges {
					got[e.Key] = true
				}
				if diff := cmp.Diff(keyNames(s.want), keyNames(got)); diff != "" {
					t.Fatalf("%s: edges (-truth +graph):\n%s", order, diff)
				}
				for _, f := range []Format{Native, Kubernetes} {
					text := generate(t, edges, s.view, Options{Format: f})
					if first[f] == "" {
						first[f] = text
					}
					if diff := cmp.Diff(first[f], text); diff != "" {
						t.Errorf("%s: %s differs:\n%s", order, f, diff)
					}
				}
			}
			for f, text := range first {
				s.checkPolicies(t, f, parse(t, text))
			}
		})
	}
}

func keyNames(m map[Key]bool) []string {
	var out []string
	for k := range m {
		out = append(out, k.String())
	}
	slices.Sort(out)
	return out
}

func generate(t testing.TB, edges []Edge, v *identity.View, o Options) string {
	t.Helper()
	text, err := Render(Suggest(edges, v, o))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func parse(t testing.TB, text string) *policy.Set {
	t.Helper()
	list, err := policy.Parse("generated.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// allowed fails the test for every recorded flow that the policies deny.
func allowed(t testing.TB, set *policy.Set, v *identity.View, log []event) {
	t.Helper()
	for _, e := range log {
		r := &e.record
		d := set.Evaluate(v, policy.Connection{Client: e.client, Server: e.server, Protocol: r.Protocol, Port: r.Port})
		if r.Verdict == policy.Allow && d.Verdict != policy.Allow {
			t.Errorf("recorded flow %s → %s %s is denied: %v", e.client, e.server, PortName(r.Protocol, r.Port), d.Reasons())
		}
	}
}

// checkPolicies compares policies with the true graph.
func (s *shop) checkPolicies(t *testing.T, f Format, set *policy.Set) {
	t.Helper()
	allowed(t, set, s.view, s.log)
	type port struct {
		proto identity.Protocol
		port  uint16
	}
	ports := map[port]bool{{identity.TCP, 22}: true, {identity.UDP, 80}: true}
	for k := range s.want {
		ports[port{k.Protocol, k.Port}] = true
	}
	truth, beyond := 0, map[Key]bool{}
	for _, client := range s.view.Workloads {
		for _, server := range s.view.Workloads {
			for p := range ports {
				k := Key{EndOf(peerOf(client)), EndOf(peerOf(server)), p.proto, p.port}
				d := set.Evaluate(s.view, policy.Connection{Client: peerOf(client), Server: peerOf(server), Protocol: p.proto, Port: p.port})
				switch {
				case s.want[k]:
					truth++
				case d.Verdict == policy.Allow && client.Service != server.Service && p.port != 53:
					beyond[k] = true
				}
			}
		}
	}
	truth /= 4 // each end has two workloads
	if truth == 0 || 100*len(beyond) > 5*truth {
		t.Errorf("%s: beyond the %d true edges are allowed: %v", f, truth, keyNames(beyond))
	}
	for _, p := range set.Policies() {
		s.checkSelector(t, p)
	}
}

// checkSelector checks that a policy selects the service that it is named after, and either all or
// none of the workloads of any other service.
func (s *shop) checkSelector(t *testing.T, p *policy.Policy) {
	t.Helper()
	selector, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
	if err != nil {
		t.Fatal(err)
	}
	services := map[string]bool{}
	for _, w := range s.view.In(p.Namespace) {
		if selector.Matches(labels.Set(p.PodLabels(w))) {
			services[w.Service.Name] = true
		}
	}
	joined := len(p.Spec.PodSelector.MatchExpressions) > 0
	for _, w := range s.view.In(p.Namespace) {
		own := objectName(w.Service.Name) == p.Name
		if selected := selector.Matches(labels.Set(p.PodLabels(w))); selected != services[w.Service.Name] || own && !selected || selected && !own && !joined {
			t.Errorf("policy %s selects %s: %v", p, w.Name, selected)
		}
	}
}

// TestGolden compares the generated policies with a golden file. To update the file, run: UPDATE=1
// go test ./flow -run Golden
func TestGolden(t *testing.T) {
	s := openShop(t, "online-boutique")
	for i := range 20 { // more clients than a policy lists individually
		s.record(policy.Ingress, morning.Add(time.Hour), netip.AddrFrom4([4]byte{203, 0, 113, byte(6 + i)}), s.peers["frontend"][0], identity.TCP, 8080)
	}
	// One attack is denied, and another succeeds during learning.
	s.record(policy.Egress, morning.Add(time.Hour), s.peers["adservice"][0], s.peers["redis-cart"][0], identity.TCP, 6379)
	last := &s.log[len(s.log)-1].record
	last.Event, last.Verdict = Denied, policy.Deny
	s.record(policy.Egress, morning.Add(time.Hour), s.peers["adservice"][0], netip.MustParseAddr("198.51.100.77"), identity.ICMP, 8)
	edges := replay(t, s.log, Limits{}).Edges()
	for _, f := range []Format{Native, Kubernetes} {
		got := generate(t, edges, s.view, Options{Format: f})
		path := filepath.Join("testdata", "online-boutique", string(f)+".yaml")
		if os.Getenv("UPDATE") != "" {
			if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
}
