package patch

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// resolve returns the calls that a user's names stand for.
func (b *Builder) resolve(named api.Call) ([]permit.Call, error) {
	protocol, err := identity.ParseProtocol(cmp.Or(named.Protocol, "TCP"))
	if err != nil {
		return nil, api.Errorf(api.BadRequest, "%v", err)
	}
	call := permit.Call{Protocol: protocol, Port: named.Port, EndPort: named.EndPort}

	if call.Client, err = b.end(named.Client); err != nil {
		return nil, err
	}
	if call.Client.Peer.DNSName != "" {
		return nil, api.Errorf(api.BadRequest, "%s: a client cannot be a DNS name; use its address, a CIDR or world", named.Client)
	}

	for _, note := range resolve.Notes(b.source.Services, named.Client, named.Server) {
		b.Notef("%s", note)
	}
	if named.Server, err = b.withHostsEntry(call.Client.Workload, named.Server); err != nil {
		return nil, err
	}
	if calls := b.throughService(call, named.Server); len(calls) > 0 {
		return calls, nil
	}
	if call.Server, err = b.end(named.Server); err != nil {
		return nil, err
	}
	b.noteAllNodes(named.Client, call.Client)
	b.noteAllNodes(named.Server, call.Server)
	if named.PortName != "" {
		if w := call.Server.Workload; w != nil {
			call.Port = w.PortNamed(named.PortName, protocol)
		}
		if call.Port == 0 {
			return nil, api.Errorf(api.NotFound, "port %q: %s has no %s port of that name; use a number", named.PortName, call.Server.Display(), protocol)
		}
	}
	return []permit.Call{call}, nil
}

// withHostsEntry replaces a name that a client, which may be nil, does not look up by the address that it gets.
func (b *Builder) withHostsEntry(client *identity.Workload, server string) (string, error) {
	read := b.source.HostsEntry
	if read == nil {
		read = resolve.HostAlias
	}
	isLookedUp := func() bool { return len(b.addrsOf(client, strings.ToLower(server))) > 0 }
	server, note, err := resolve.WithHostsEntry(b.source.Services, client, server, read, isLookedUp)
	if note != "" {
		b.Notef("%s", note)
	}
	return server, err
}

// noteAllNodes says so if the rule for a name applies to every node.
func (b *Builder) noteAllNodes(name string, end permit.End) {
	if end.String() == permit.AllNodes && name != permit.AllNodes {
		b.Notef("%s stands for every %s, because %ss move between %[2]ss", name, b.words().Node(), b.words().Pod())
	}
}

// throughService returns the calls to the backends, if the server and port are those of a Kubernetes Service, a node port
// or a published port. Policy decides such a connection by the backend and the port that it reaches.
func (b *Builder) throughService(call permit.Call, server string) (out []permit.Call) {
	view := b.source.State.View
	front, err := netip.ParseAddr(server)
	if server == identity.APIServerName {
		server = "default/kubernetes"
	}
	if vips := resolve.SortedVIPs(view, server); err != nil && len(vips) > 0 {
		front = vips[0]
	}
	if !front.IsValid() || call.EndPort != 0 {
		return nil
	}

	c := policy.Connection{Server: view.Peer(front), Protocol: call.Protocol, Port: call.Port}
	if w := call.Client.Workload; w != nil {
		c.Client = resolve.PodPeer(w)
	}
	for _, backend := range permit.CallsOf(view, c) {
		backend.Client = call.Client
		out = append(out, backend)
	}

	// If a service has the same name, it is what the user means. Its Service then only translates a port that is not its own.
	if end, err := b.service(server); err == nil && end.Workload != nil {
		if servesPort(view, front, end.Workload, call) {
			return nil
		}
		out = slices.DeleteFunc(out, func(c permit.Call) bool { return c.Server.String() != end.String() })
	}
	for _, c := range out {
		isSame := c.Server.String() == server || (c.Server.String() == policy.NetworkNode && !front.IsLoopback())
		if !isSame || c.Port != call.Port {
			b.Notef("%s %s leads to %s %s", b.words().End(server), call.Ports(), c.Server.Display(), c.Ports())
		}
	}
	return out
}

// servesPort reports whether a workload declares the port of a call, or a Service leads to that port.
func servesPort(view *identity.View, front netip.Addr, w *identity.Workload, call permit.Call) bool {
	for _, key := range view.PortsOf(front) {
		isTarget := func(b identity.Backend) bool { return key.Protocol == call.Protocol && b.Port == call.Port }
		if slices.ContainsFunc(view.Backends(key), isTarget) {
			return true
		}
	}
	return slices.ContainsFunc(w.Ports, func(p identity.ContainerPort) bool { return p.Protocol == call.Protocol && p.Port == call.Port })
}

// end resolves the name of a client or a server.
func (b *Builder) end(name string) (permit.End, error) {
	view := b.source.State.View
	if a, err := netip.ParseAddr(name); err == nil {
		return permit.EndOf(view, view.Peer(a), 0, nil), nil
	}
	if block, err := netip.ParsePrefix(name); err == nil {
		if block != block.Masked() {
			return permit.End{}, api.Errorf(api.BadRequest, "%s has host bits set; write %s or %s", name, block.Addr(), block.Masked())
		}
		if block.IsSingleIP() {
			return b.end(block.Addr().String())
		}
		return permit.Block(block), nil
	}

	if strings.Contains(name, "/") {
		end, err := b.service(name)
		// The command line puts a bare name into a namespace, without knowing the named networks.
		if _, bare, _ := strings.Cut(name, "/"); err != nil && view.Networks[bare] != nil {
			return permit.End{Peer: policy.Peer{Network: bare}}, nil
		}
		return end, err
	}

	switch blocks := view.Network(name); {
	case name == policy.NetworkWorld, name == policy.NetworkNode, name == policy.NetworkDNS:
		return permit.End{Peer: policy.Peer{Network: name}}, nil
	case name == permit.AllNodes:
		return permit.End{Peer: policy.Peer{NodeSelector: &metav1.LabelSelector{}}}, nil
	case len(blocks) > 0:
		return permit.EndOf(view, identity.Peer{Kind: identity.Network, Network: name, Addr: blocks[0].Addr()}, 0, nil), nil
	}
	return b.host(name)
}

// host resolves a DNS name, or the name of a container that looks like one.
func (b *Builder) host(name string) (permit.End, error) {
	view := b.source.State.View
	name, err := resolve.HostName(view, name)
	if err != nil {
		return permit.End{}, err
	}
	if container := (identity.Service{Namespace: policy.DefaultNamespace, Name: name}); view.Remembered(container) != nil {
		return b.service(container.String())
	}
	return permit.End{Peer: policy.Peer{DNSName: name}}, nil
}

// service resolves any name of one service, or that of a Kubernetes Service without a selector.
func (b *Builder) service(name string) (permit.End, error) {
	view := b.source.State.View
	s, err := identity.ParseService(name)
	if err != nil {
		return permit.End{}, api.Errorf(api.BadRequest, "%v", err)
	}

	m, err := b.source.Services.One(name)
	var unresolved *directory.Error
	switch {
	case errors.As(err, &unresolved) && unresolved.Ambiguous:
		return permit.End{}, resolve.Error(err)
	case (err != nil || m.Services[0].OnlyNamed) && len(view.Endpoints(s.Namespace, s.Name)) > 0:
		return permit.End{Peer: policy.Peer{Service: &policy.ServiceRef{Namespace: s.Namespace, Name: s.Name}}}, nil
	case err != nil && b.request.Future:
		future := b.source.Services.Future(s)
		b.Notef("%s is not deployed yet, so its rules apply to that exact name", name)
		return permit.End{Workload: b.source.Services.Workloads(future)[0]}, nil
	case err != nil:
		hint := unresolved.Hint()
		isAllow := !b.request.Deny && len(b.request.Calls) > 0
		if isAllow && len(unresolved.Candidates) == 0 {
			hint += "; if it has not started yet, add --future"
		}
		return permit.End{}, api.Errorf(api.NotFound, "service %s is not known, so nothing was changed; %s", name, hint)
	}
	return permit.EndOf(view, resolve.PodPeer(b.source.Services.Members(m)[0]), 0, nil), nil
}

// words returns the names and terms for a note or an obstacle.
func (b *Builder) words() directory.Words { return b.source.Services.Words() }
