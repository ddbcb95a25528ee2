package suite

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ErrUnknown is matched by the errors for unknown names; use errors.Is.
var ErrUnknown = errors.New("unknown name")

// unknown is an ErrUnknown with its own message.
type unknown string

func (u unknown) Error() string        { return string(u) }
func (u unknown) Is(target error) bool { return target == ErrUnknown }

func unknownf(format string, args ...any) error { return unknown(fmt.Sprintf(format, args...)) }

// probeEnd resolves the name of a probe's client or server, in the same way as the test lab. It tries, in this order:
// "namespace/pod", an address, a node, the first address of a Service that has the probe's port, the first workload of a
// service, and a pod's name without its namespace. It returns ErrUnknown if nothing matches, or another error if the name
// cannot be an end of a connection.
func (c *Cluster) probeEnd(name string, p *Probe) (Member, error) {
	if w := c.pods[name]; w != nil {
		return c.workload(w)
	}
	if a, err := netip.ParseAddr(name); err == nil {
		return c.address(a)
	}
	if addrs, ok := c.nodes[name]; ok {
		return c.node(name, addrs)
	}
	workloads, by, err := c.workloadsOf(name)
	if err != nil {
		return Member{}, err
	}
	if addrs := c.vips[name]; len(addrs) > 0 {
		callsService := name == p.Server && c.hasPort(addrs[0], p)
		if callsService || len(workloads) == 0 || by == directory.ByFront {
			return Member{Addrs: addrs[:1], VIP: true}, nil
		}
	}
	if len(workloads) > 0 {
		return workloads[0], nil
	}
	if w := c.bare[name]; w != nil {
		return c.workload(w)
	}
	return Member{}, unknownf("%s: not an address, or a pod, node or Service in the inventory", name)
}

// hasPort reports whether a Service has the port that a probe asks for.
func (c *Cluster) hasPort(vip netip.Addr, p *Probe) bool {
	port := p.Port
	if p.PortName != "" {
		port = c.portNamed(Member{}, vip, p.PortName, p.Protocol)
	}
	return slices.Contains(c.view.PortsOf(vip), identity.VIPKey{Addr: vip, Protocol: p.Protocol, Port: port})
}

func (c *Cluster) workload(w *identity.Workload) (Member, error) {
	if len(w.Addrs) == 0 {
		return Member{}, fmt.Errorf("pod %s/%s has no address: it has ended, or another pod has its address", w.Namespace, w.Name)
	}
	return Member{Workload: w, Node: w.Node, Addrs: w.Addrs}, nil
}

func (c *Cluster) node(name string, addrs []netip.Addr) (Member, error) {
	if len(addrs) == 0 {
		return Member{}, fmt.Errorf("node %s has no address in the inventory", name)
	}
	return Member{Node: name, Addrs: addrs}, nil
}

// address resolves an address to a workload, a node, a Service or the world.
func (c *Cluster) address(a netip.Addr) (Member, error) {
	a = identity.Normal(a)
	if err := checkHostAddr(a); err != nil {
		return Member{}, err
	}
	if w := c.view.Owner(a); w != nil {
		return Member{Workload: w, Node: w.Node, Addrs: []netip.Addr{a}}, nil
	}
	_, vip := c.view.VIPNames[a]
	return Member{Node: c.nodeOf[a], Addrs: []netip.Addr{a}, VIP: vip && c.nodeOf[a] == ""}, nil
}

// checkHostAddr rejects addresses that no host can have.
func checkHostAddr(a netip.Addr) error {
	switch {
	case a.IsUnspecified(), a.IsLoopback(), a.IsMulticast(), a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("address %s: not a host address", a)
	case a.Is6() && a.IsLinkLocalUnicast():
		return fmt.Errorf("address %s: link-local; it is ambiguous without an interface", a)
	}
	return nil
}

// Reserved names of ends.
const (
	NameWorld = "world" // an address outside the cluster
	NameNode  = "node"  // the node that the other end runs on
)

// Find resolves a name in a test or query:
//
//   - an address, "world" or "kube-apiserver"
//   - a node's name, optionally after "node:"; "node" alone means the nodes on which the members in other run
//   - "namespace/pod"
//   - "namespace/service", "project/service" or "namespace/key=value,…", for all such workloads
//   - "namespace/name" of a Kubernetes Service, after "vip:" if a service has the same name
//
// For an unknown name it returns ErrUnknown, with the nearest known one.
func (c *Cluster) Find(name string, other []Member) ([]Member, error) {
	if a, err := netip.ParseAddr(name); err == nil {
		return asList(c.address(a))
	}
	if service, isVIP := strings.CutPrefix(name, "vip:"); isVIP {
		return c.vip(service)
	}
	switch name {
	case NameWorld:
		return []Member{{Addrs: []netip.Addr{directory.SomeWorld, directory.SomeWorld6}}}, nil
	case NameNode:
		return c.nodesOf(other)
	case identity.APIServerName:
		return c.apiServer()
	}
	name, _ = identity.NodeName(name)
	if addrs, ok := c.nodes[name]; ok {
		return asList(c.node(name, addrs))
	}
	return c.findInNamespace(name)
}

// findInNamespace resolves the forms of [Cluster.Find] that begin with a namespace.
func (c *Cluster) findInNamespace(name string) ([]Member, error) {
	namespace, rest, found := strings.Cut(name, "/")
	if !found || namespace == "" || rest == "" {
		return nil, unknownf("%q: want namespace/name, an address, node or world%s", name, c.hint(name))
	}
	if w := c.pods[name]; w != nil {
		return asList(c.workload(w))
	}
	if strings.Contains(rest, "=") {
		return c.labelled(namespace, rest)
	}
	switch list, by, err := c.workloadsOf(name); {
	case err != nil:
		return nil, err
	case len(c.vips[name]) > 0 && (len(list) == 0 || by == directory.ByFront):
		return c.vip(name)
	case len(list) > 0:
		return list, nil
	}
	if block, err := netip.ParsePrefix(name); err == nil {
		return nil, unknownf("%q is a CIDR block; use an address in it, such as %s", name, block.Masked().Addr().Next())
	}
	return nil, unknownf("%q: no pod, service or Service of that name%s", name, c.hint(name))
}

// workloadsOf returns the workloads with an address that any name of a service stands for. It fails only if the name is
// ambiguous.
func (c *Cluster) workloadsOf(name string) ([]Member, directory.Spelling, error) {
	m, err := c.names.Find(name)
	if e := new(directory.Error); errors.As(err, &e) && e.Ambiguous {
		return nil, 0, err
	}
	return members(c.names.Members(m)), m.By, nil
}

func (c *Cluster) apiServer() ([]Member, error) {
	var out []Member
	for _, e := range c.view.APIServer() {
		out = append(out, Member{Node: c.nodeOf[e.Addr], Addrs: []netip.Addr{e.Addr}})
	}
	if len(out) == 0 {
		return nil, unknownf("%s: add the Service default/kubernetes and its endpoints to the inventory", identity.APIServerName)
	}
	return out, nil
}

func asList(m Member, err error) ([]Member, error) {
	if err != nil {
		return nil, err
	}
	return []Member{m}, nil
}

func members(list []*identity.Workload) []Member {
	var out []Member
	for _, w := range list {
		if len(w.Addrs) > 0 {
			out = append(out, Member{Workload: w, Node: w.Node, Addrs: w.Addrs})
		}
	}
	return out
}

func (c *Cluster) vip(service string) ([]Member, error) {
	if len(c.vips[service]) == 0 {
		return nil, unknownf("%q: no Service of that name has an address", service)
	}
	return []Member{{Addrs: c.vips[service], VIP: true}}, nil
}

// nodesOf lists the nodes that members run on.
func (c *Cluster) nodesOf(other []Member) ([]Member, error) {
	var out []Member
	seen := map[string]bool{}
	for _, m := range other {
		if addrs := c.nodes[m.Node]; m.Workload != nil && len(addrs) > 0 && !seen[m.Node] {
			seen[m.Node] = true
			out = append(out, Member{Node: m.Node, Addrs: addrs})
		}
	}
	if len(out) == 0 {
		return nil, errors.New("node: the other endpoint is not a workload; specify the node's name")
	}
	return out, nil
}

func (c *Cluster) labelled(namespace, selector string) ([]Member, error) {
	s, err := labels.Parse(selector)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", namespace+"/"+selector, err)
	}
	terms, _ := s.Requirements()
	var out []*identity.Workload
	for _, w := range c.view.In(namespace) {
		own := w.NativeLabels()
		for _, term := range terms {
			if value, has := w.LabelAmong(term.Key(), term.ValuesUnsorted()...); has {
				own[term.Key()] = value
			}
		}
		if s.Matches(labels.Set(own)) {
			out = append(out, w)
		}
	}
	if found := members(out); len(found) > 0 {
		return found, nil
	}
	return nil, unknownf("%q: no workload of namespace %s has these labels", namespace+"/"+selector, namespace)
}

// hint returns a "did you mean" suggestion with the most similar known name, or "".
func (c *Cluster) hint(name string) string {
	known := slices.AppendSeq(c.Nodes(), maps.Keys(c.pods))
	known = slices.AppendSeq(known, maps.Keys(c.vips))
	for _, e := range c.names.All() {
		known = append(known, e.Display)
	}
	slices.Sort(known)
	return didYouMean(name, slices.Compact(known))
}

func didYouMean(word string, known []string) string {
	if near := policy.Nearest(word, known); near != "" {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}
