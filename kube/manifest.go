package kube

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	kjson "sigs.k8s.io/json"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxNotes limits Inventory.Notes, because a cluster dump can have thousands of skipped objects.
const maxNotes = 100

// ParseManifests reads one file of Kubernetes manifests in YAML or JSON, with any number of documents and Lists. It
// reads Namespaces, Nodes, Pods, Services, their endpoints and pod controllers, keeps policies unparsed, and names
// other kinds in Notes. It does not validate fields that it does not need.
//
// Errors have the form "file:line: message" and are joined. The inventory is then nil.
func ParseManifests(name string, data []byte) (*Inventory, error) {
	l := newLoader()
	l.plain = true // daemons read their stored inventory with this function, so it must stay lenient
	l.add(name, data)
	return l.finish()
}

// ReadFiles reads manifests from files and directories as one stream. If an object occurs twice, the later one replaces
// the earlier. Files of other tools in a directory are skipped. Notes reports both.
func ReadFiles(paths ...string) (*Inventory, error) {
	l := newLoader()
	for _, path := range paths {
		files, err := manifestFiles(path)
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			data, err := os.ReadFile(f)
			if err != nil {
				return nil, err
			}
			if text, err := manifest.Text(f, data); f != path && err == nil && manifest.Neighbour(f, text) {
				l.inv.Notes = append(l.inv.Notes, f+": no Kubernetes object; left out")
				continue
			}
			l.add(f, data)
		}
	}
	return l.finish()
}

func manifestFiles(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	files, err := manifest.Folder(path)
	return slices.DeleteFunc(files, func(f string) bool { return strings.HasPrefix(filepath.Base(f), ".") }), err
}

// loader collects the objects of several files.
type loader struct {
	inv       *Inventory
	pods      map[string]corev1.Pod
	services  map[string]identity.KubeService
	behind    map[string][]identity.Endpoint // endpoints by Service
	needsAddr map[string]bool                // Services to which a cluster would assign an address
	seen      map[string]string              // the file:line of each object, by kind and name
	errs      []error
	holds     Holds // document types found in the current file
	plain     bool  // see [manifest.Settle]

	controllers map[string]controller // by kind, namespace and name

	defaultNamespace string // see [Reader]
	other            func(group, kind string, decode func(any) error) (bool, error)
}

func newLoader() *loader {
	return &loader{
		inv:       &Inventory{Namespaces: map[string]identity.Labels{}, Nodes: map[string]identity.NodeInfo{}},
		pods:      map[string]corev1.Pod{},
		services:  map[string]identity.KubeService{},
		behind:    map[string][]identity.Endpoint{},
		needsAddr: map[string]bool{},

		controllers: map[string]controller{},
		seen:        map[string]string{},
	}
}

func (l *loader) finish() (*Inventory, error) {
	if err := errors.Join(l.errs...); err != nil {
		return nil, err
	}
	l.inv.Pods = slices.AppendSeq(l.inv.Pods, maps.Values(l.pods))
	for name, s := range l.services {
		if len(s.Selector) == 0 {
			s.Endpoints = l.behind[name]
		}
		l.inv.Services = append(l.inv.Services, s)
	}
	l.inv.controllers = l.controllers
	l.inv.needsAddr = l.needsAddr
	l.inv.Endpoints = l.behind
	l.inv.finish()
	return l.inv, nil
}

func (l *loader) add(file string, data []byte) {
	list, err := objects(file, data)
	if err != nil {
		l.errs = append(l.errs, err)
	}
	for _, o := range list {
		if err := l.take(o); err != nil {
			l.errs = append(l.errs, err)
		}
	}
}

func (l *loader) take(o object) error {
	group, _, hasGroup := strings.Cut(o.api, "/")
	if !hasGroup {
		group = ""
	}
	makes, isController := controllerKinds[o.kind]
	switch {
	case isController && makes == group:
		return l.controller(o)
	case o.kind == "Endpoints" && group == "", o.kind == "EndpointSlice" && group == "discovery.k8s.io":
		return l.endpoints(o)
	case !hasGroup && o.kind == "Namespace":
		return l.namespace(o)
	case !hasGroup && o.kind == "Pod":
		return l.pod(o)
	case !hasGroup && o.kind == "Service":
		return l.service(o)
	case !hasGroup && o.kind == "Node":
		return l.node(o)
	case isSuite(o.kind):
		l.holds.Tests = true
		return nil
	case policy.IsPolicy(o.api, o.kind):
		l.holds.Policies = true
		d, err := o.document()
		l.inv.Policies = append(l.inv.Policies, d)
		return err
	case hasPodTemplate(o) && l.controller(o) == nil: // an object that does not decode as a controller is skipped
		return nil
	}
	if l.other != nil {
		if read, err := l.other(group, o.kind, func(into any) error { return l.decode(o, into) }); read {
			return err
		}
	}
	l.unread(o, group)
	return nil
}

// maxUnread limits Inventory.Unread.
const maxUnread = 100

func (l *loader) unread(o object, group string) {
	l.note(o, "not read")
	at := slices.IndexFunc(l.inv.Unread, func(u Unread) bool { return u.Group == group && u.Kind == o.kind })
	if at < 0 {
		if at = len(l.inv.Unread); at == maxUnread {
			return
		}
		l.inv.Unread = append(l.inv.Unread, Unread{Group: group, Kind: o.kind, Policy: otherEngine.MatchString(o.kind) && strings.Contains(group, ".")})
	}
	l.inv.Unread[at].Count++
}

// otherEngine matches the kinds that other engines use for policies.
var otherEngine = regexp.MustCompile(`Policy$|Policies$|PolicySet$`)

// suiteKind is the kind of the tests that package policy/suite reads.
const suiteKind = "PolicyTest"

// isSuite reports whether a kind is suiteKind or a typo of it.
func isSuite(kind string) bool {
	return kind != "PolicyList" && policy.Nearest(kind, []string{suiteKind}) != ""
}

func (l *loader) note(o object, what string) {
	if len(l.inv.Notes) == maxNotes {
		l.inv.Notes = append(l.inv.Notes, "more notes were left out")
	}
	if len(l.inv.Notes) > maxNotes {
		return
	}
	l.inv.Notes = append(l.inv.Notes, fmt.Sprintf("%s:%d: %s %s: %s", o.file, o.line(o.node), o.kind, o.name(), what))
}

// noteDuplicate records an object's position, and adds a note if the object occurred before.
func (l *loader) noteDuplicate(o object, name string) {
	key := o.kind + " " + name
	if first, ok := l.seen[key]; ok {
		l.note(o, "replaces the one of "+first)
	}
	l.seen[key] = fmt.Sprintf("%s:%d", o.file, o.line(o.node))
}

// decode fills a Kubernetes type from the tree. Type errors name the field and its line.
func (l *loader) decode(o object, into any) error {
	name := o.name()
	manifest.Settle(o.node, l.plain)
	var tree any
	if err := o.node.Decode(&tree); err != nil {
		return manifest.InFile(o.file, o.doc.Place(err))
	}
	data, err := json.Marshal(tree)
	if err != nil {
		return o.errorf(o.node, "%s %s: %w", o.kind, name, err)
	}
	err = kjson.UnmarshalCaseSensitivePreserveInts(data, into)
	if te := (*json.UnmarshalTypeError)(nil); errors.As(err, &te) {
		return o.typeError(name, te)
	}
	if err != nil {
		return o.errorf(o.node, "%s %s: %w", o.kind, name, err)
	}
	return nil
}

// decodeNamed is like decode for an object that must have a name. A generated name is represented by its prefix.
func (l *loader) decodeNamed(o object, into metav1.Object) error {
	err := l.decode(o, into)
	into.SetName(cmp.Or(into.GetName(), strings.TrimRight(into.GetGenerateName(), "-")))
	if err == nil && into.GetName() == "" {
		return o.errorf(o.at("metadata"), "%s: metadata.name: missing", o.kind)
	}
	return err
}

func (l *loader) namespace(o object) error {
	var ns corev1.Namespace
	if err := l.decodeNamed(o, &ns); err != nil {
		return err
	}
	l.noteDuplicate(o, ns.Name)
	l.inv.Namespaces[ns.Name] = namespaceLabels(ns.Name, ns.Labels)
	return nil
}

func (l *loader) pod(o object) error {
	var p corev1.Pod
	if err := l.decodeNamed(o, &p); err != nil {
		return err
	}
	p.Namespace = cmp.Or(p.Namespace, l.defaultNamespace, corev1.NamespaceDefault)
	if err := checkPod(o, &p, ""); err != nil {
		return err
	}
	key := p.Namespace + "/" + p.Name
	l.noteDuplicate(o, key)
	l.pods[key] = p
	return nil
}

// checkPod rejects invalid ports, protocols and addresses. prefix is the field path of a pod
// template, or empty for a Pod.
func checkPod(o object, p *corev1.Pod, prefix string) error {
	var errs []error
	refuse := func(path string, err error) {
		errs = append(errs, o.errorf(o.at(path), "%s %s/%s: %s: %w", o.kind, p.Namespace, p.Name, path, err))
	}
	check := func(list string, cs []corev1.Container) {
		for i, c := range cs {
			for j, port := range c.Ports {
				path := fmt.Sprintf("%sspec.%s[%d].ports[%d]", prefix, list, i, j)
				if err := checkPort(port.ContainerPort); err != nil {
					refuse(path+".containerPort", err)
				}
				if _, err := protocol(port.Protocol); err != nil {
					refuse(path+".protocol", err)
				}
			}
		}
	}
	check("containers", p.Spec.Containers)
	check("initContainers", p.Spec.InitContainers)
	for i, ip := range p.Status.PodIPs {
		if _, err := parseAddr(ip.IP); err != nil {
			refuse(fmt.Sprintf("status.podIPs[%d].ip", i), err)
		}
	}
	if p.Status.PodIP != "" {
		if _, err := parseAddr(p.Status.PodIP); err != nil {
			refuse("status.podIP", err)
		}
	}
	return errors.Join(errs...)
}

// podAddrs lists podIPs and podIP, each once, in the order given.
func podAddrs(p *corev1.Pod) []netip.Addr {
	all := []string{p.Status.PodIP}
	for _, ip := range p.Status.PodIPs {
		all = append(all, ip.IP)
	}
	var out []netip.Addr
	for _, s := range all {
		if a, err := parseAddr(s); err == nil && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

func (l *loader) service(o object) error {
	var s corev1.Service
	if err := l.decodeNamed(o, &s); err != nil {
		return err
	}
	s.Namespace = cmp.Or(s.Namespace, l.defaultNamespace, corev1.NamespaceDefault)
	if s.Spec.ClusterIP == "" && len(s.Spec.ClusterIPs) == 0 && s.Spec.Type != corev1.ServiceTypeExternalName {
		l.needsAddr[s.Namespace+"/"+s.Name] = true
	}
	out, invalid := serviceOf(&s)
	key := s.Namespace + "/" + s.Name
	l.noteDuplicate(o, key)
	l.services[key] = out
	return o.fieldErrors(key, invalid)
}

// fieldError is the path of an invalid field and its error.
type fieldError struct {
	path string
	err  error
}

// fieldErrors joins the errors of invalid fields, each with its line.
func (o object) fieldErrors(name string, invalid []fieldError) error {
	errs := make([]error, 0, len(invalid))
	for _, m := range invalid {
		errs = append(errs, o.errorf(o.at(m.path), "%s %s: %s: %w", o.kind, name, m.path, m.err))
	}
	return errors.Join(errs...)
}

// serviceOf reads a Service's virtual addresses and ports.
func serviceOf(s *corev1.Service) (out identity.KubeService, invalid []fieldError) {
	out = identity.KubeService{Namespace: s.Namespace, Name: s.Name, Selector: identity.Labels(s.Spec.Selector),
		LocalTraffic: s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal}
	out.InternalLocal = s.Spec.InternalTrafficPolicy != nil && *s.Spec.InternalTrafficPolicy == corev1.ServiceInternalTrafficPolicyLocal
	out.Affinity = s.Spec.SessionAffinity == corev1.ServiceAffinityClientIP
	for path, ip := range serviceAddrs(s) {
		a, err := parseAddr(ip)
		if err != nil {
			invalid = append(invalid, fieldError{path, err})
		} else if !slices.Contains(out.Addrs, a) {
			out.Addrs = append(out.Addrs, a)
			if strings.HasPrefix(path, "spec.clusterIP") {
				out.ClusterIPs = append(out.ClusterIPs, a)
			}
		}
	}
	for i, p := range s.Spec.Ports {
		port, err := servicePort(p)
		if err != nil {
			invalid = append(invalid, fieldError{fmt.Sprintf("spec.ports[%d]", i), err})
		}
		out.Ports = append(out.Ports, port)
	}
	return out, invalid
}

// serviceAddrs yields every virtual address of a Service with the path of its field. Headless and
// ExternalName Services have none.
func serviceAddrs(s *corev1.Service) func(yield func(string, string) bool) {
	return func(yield func(string, string) bool) {
		if s.Spec.Type == corev1.ServiceTypeExternalName {
			return
		}
		none := func(ip string) bool { return ip == "" || ip == corev1.ClusterIPNone }
		if !none(s.Spec.ClusterIP) && !yield("spec.clusterIP", s.Spec.ClusterIP) {
			return
		}
		for i, ip := range s.Spec.ClusterIPs {
			if !none(ip) && !yield(fmt.Sprintf("spec.clusterIPs[%d]", i), ip) {
				return
			}
		}
		for i, ip := range s.Spec.ExternalIPs {
			if !yield(fmt.Sprintf("spec.externalIPs[%d]", i), ip) {
				return
			}
		}
		for i, in := range s.Status.LoadBalancer.Ingress {
			// In mode Proxy, the address belongs to a separate machine and not to this Service.
			proxy := in.IPMode != nil && *in.IPMode == corev1.LoadBalancerIPModeProxy
			if in.IP != "" && !proxy && !yield(fmt.Sprintf("status.loadBalancer.ingress[%d].ip", i), in.IP) {
				return
			}
		}
	}
}

func servicePort(p corev1.ServicePort) (identity.ServicePort, error) {
	out := identity.ServicePort{Name: p.Name, Port: uint16(p.Port)}
	var err error
	if out.Protocol, err = protocol(p.Protocol); err != nil {
		return out, err
	}
	if err := checkPort(p.Port); err != nil {
		return out, err
	}
	if checkPort(p.NodePort) == nil { // otherwise the cluster has not assigned a node port
		out.NodePort = uint16(p.NodePort)
	}
	switch {
	case p.TargetPort.Type == intstr.String && p.TargetPort.StrVal != "":
		out.TargetName = p.TargetPort.StrVal
	case p.TargetPort.IntVal != 0:
		if err := checkPort(p.TargetPort.IntVal); err != nil {
			return out, fmt.Errorf("targetPort: %w", err)
		}
		out.Target = uint16(p.TargetPort.IntVal)
	default: // targetPort defaults to port
		out.Target = out.Port
	}
	return out, nil
}

func checkPort(n int32) error {
	if n < 1 || n > 65535 {
		return fmt.Errorf("port %d: out of range 1-65535", n)
	}
	return nil
}

func parseAddr(s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" {
		return netip.Addr{}, fmt.Errorf("address %q: want an IPv4 or IPv6 address", s)
	}
	return a.Unmap(), nil
}
