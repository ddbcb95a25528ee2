// Package effect computes what policies permit, and how a change alters that. It does no I/O.
//
// A [Universe] has a [Party] for everything that policies can tell apart: running and stopped services, future pods,
// nodes, and outside addresses and names. [Universe.Access] decides one end for each of them, and [Universe.Changes]
// compares two sets of policies, as [Universe.LookupChanges] does for DNS lookups.
// Ends are compared separately and regardless of modes, because a permission that only
// the other end or a mode holds back is still a permission.
//
// The cost follows the rules of the ends that are evaluated. A pod that no rule of an end names has the verdicts of
// [Universe.Stranger] there, so it is not visited.
package effect

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Universe has the parties of a cluster. It is not safe for concurrent use.
type Universe struct {
	Words    directory.Words // for the names of its parties in text
	View     *identity.View
	Pods     []*Party // running, stopped and future
	Stranger *Party   // a pod without labels in a namespace that does not exist yet

	terms          *vocabulary
	bySignature    map[string]*Party
	byService      map[identity.Service][]*Party
	namespaces     map[string]*namespace
	namespaceNames []string     // in the order in which they were added
	byAddr         []placed     // the running parties, sorted
	families       []netip.Addr // an address of each family that pods have
	hosts          []*Party     // the other nodes and the API server

	groupMembers map[[2]*policy.Policy][]netip.Prefix // the results of groupBlocks
}

// namespace indexes the pods of one namespace.
type namespace struct {
	future  *Party
	pods    []*Party
	byLabel map[[2]string][]*Party // by key and value
}

type placed struct {
	addr  netip.Addr
	party *Party
}

// unnamed is the name of a namespace, service or node that does not exist. No selector can name it.
const unnamed = "(future)"

// Permanent returns a set without the rules that expire.
func Permanent(s *policy.Set) *policy.Set { return s.At(Forever) }

// Forever is later than the expiry of every rule.
var Forever = time.Date(10000, 1, 2, 0, 0, 0, 0, time.UTC)

// NewUniverse returns the parties that the policies and shadows of the sets distinguish.
func NewUniverse(view *identity.View, sets ...*policy.Set) *Universe {
	u := &Universe{
		View:         view,
		Words:        directory.WordsOf(view),
		terms:        newVocabulary(view, sets),
		bySignature:  map[string]*Party{},
		byService:    map[identity.Service][]*Party{},
		namespaces:   map[string]*namespace{},
		groupMembers: map[[2]*policy.Policy][]netip.Prefix{},
	}
	u.Stranger = u.namespace(unnamed, nil).future
	u.Stranger.Name = "every pod"

	for _, w := range view.Workloads {
		if !w.HostNetwork && len(w.Addrs) > 0 {
			u.Include(w)
		}
	}
	// The zero time includes every remembered service, however long ago it ran.
	for _, w := range slices.Concat(view.Workloads, view.Past(time.Time{})) {
		if !w.HostNetwork && len(w.Addrs) == 0 && (w.IsRunning() || u.byService[w.Service] == nil) {
			u.Include(w)
		}
	}

	for _, p := range u.Pods {
		for _, a := range p.Addrs {
			u.byAddr = append(u.byAddr, placed{a, p})
			u.families = perFamily(append(u.families, a))
		}
	}
	slices.SortFunc(u.byAddr, func(a, b placed) int { return a.addr.Compare(b.addr) })

	u.addLabelled()
	u.addHosts()
	return u
}

// Of returns the parties of a service. There are several if policies distinguish its workloads.
func (u *Universe) Of(s identity.Service) []*Party { return u.byService[s] }

// Variants returns the number of parties that have the name of p.
func (u *Universe) Variants(p *Party) (n int) {
	if p.IsService() {
		return len(u.Of(p.Workload.Service))
	}
	if (p.Kind == World || p.Kind == Name) && p.Variant != "" {
		return len(identity.Everything)
	}
	for _, host := range u.hosts {
		if host.Kind == p.Kind {
			n++
		}
	}
	return max(n, 1)
}

// Include returns the party of a workload. It adds one if the workload is a stand-in that the view does not have.
func (u *Universe) Include(w *identity.Workload) *Party {
	signature := u.terms.signature(w)
	if p := u.bySignature[signature]; p != nil {
		if p.replica == nil && p.Workload.ID != w.ID {
			p.replica = w
		}
		return p
	}

	p := &Party{Kind: Stopped, Name: w.Service.String(), Workload: w, Addrs: perFamily(w.Addrs)}
	if w.IsRunning() {
		p.Kind = Running
	}
	if siblings := u.byService[w.Service]; len(siblings) > 0 {
		siblings[0].Variant = siblings[0].Workload.Name
		p.Variant = w.Name
	}
	u.bySignature[signature] = p
	u.byService[w.Service] = append(u.byService[w.Service], p)
	u.addPod(u.namespace(w.Namespace, w.NamespaceLabels), p)
	return p
}

// namespace returns the index of a namespace, which it creates with the given labels if necessary.
func (u *Universe) namespace(name string, namespaceLabels identity.Labels) *namespace {
	if n := u.namespaces[name]; n != nil {
		return n
	}

	all := identity.Labels{corev1.LabelMetadataName: name}
	maps.Copy(all, namespaceLabels)
	w := &identity.Workload{
		ID:              unnamed + name,
		Namespace:       name,
		NamespaceLabels: all,
		Service:         identity.Service{Namespace: name, Name: unnamed},
	}
	future := &Party{Kind: Future, Name: "every pod of " + name, Workload: w, Parent: u.Stranger}
	n := &namespace{future: future, pods: []*Party{future}, byLabel: map[[2]string][]*Party{}}
	u.namespaces[name] = n
	u.namespaceNames = append(u.namespaceNames, name)
	u.Pods = append(u.Pods, future)
	return n
}

func (u *Universe) addPod(n *namespace, p *Party) {
	p.Parent = n.future
	u.Pods = append(u.Pods, p)
	n.pods = append(n.pods, p)

	index := func(key, value string) {
		label := [2]string{key, value}
		n.byLabel[label] = append(n.byLabel[label], p)
	}
	for key, value := range p.Workload.NativeLabels() {
		index(key, value)
	}
	for key, value := range p.Workload.OtherLabels() {
		index(key, value)
	}
	// A NetworkPolicy sees a pod's own label with the key of a derived one.
	for key, value := range p.Workload.Labels {
		if identity.IsDerivedLabel(key) {
			index(key, value)
		}
	}
}

// addHosts adds the nodes and the API server.
func (u *Universe) addHosts() {
	var endpoints []netip.Addr
	for _, e := range u.View.APIServer() {
		endpoints = append(endpoints, e.Addr)
	}
	if len(endpoints) > 0 {
		u.hosts = append(u.hosts, &Party{Kind: APIServer, Name: identity.APIServerName, Addrs: perFamily(endpoints)})
	}

	addrs := u.View.AddrsByNode()
	if len(addrs) < 2 {
		return
	}
	// This node comes last, so that it represents no other one: its addresses are not part of its own view's world.
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(addrs)), func(name string) bool { return name == u.View.Node })
	var nodes []*Party
	seen := map[string]bool{}
	for _, name := range append(names, u.View.Node) {
		routed := slices.DeleteFunc(slices.Clone(addrs[name]), func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
		for _, a := range routed {
			signature := fmt.Sprint(u.terms.labelsOf(u.View.Nodes[name].Labels), u.terms.innermost(a), a.Is4(),
				slices.Contains(endpoints, a))
			if !seen[signature] {
				seen[signature] = true
				nodes = append(nodes, &Party{Kind: OtherNodes, Name: "other nodes", Variant: name, Addrs: []netip.Addr{a}})
			}
		}
	}
	if len(nodes) == 1 {
		nodes[0].Variant = ""
	}
	u.hosts = append(u.hosts, nodes...)
}
