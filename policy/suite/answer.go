package suite

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Answer is the result of a probe.
type Answer struct {
	Decision policy.Decision
	// Err is set if there is no verdict: a name is unknown (ErrUnknown), the ends share no address family, or the
	// server lacks the named port.
	Err error
}

// Ask evaluates a probe.
func (c *Cluster) Ask(set *policy.Set, p *Probe) Answer {
	d, err := c.ask(set, p)
	return Answer{d, err}
}

func (c *Cluster) ask(set *policy.Set, p *Probe) (policy.Decision, error) {
	var none policy.Decision
	client, err := c.probeEnd(p.Client, p)
	if err != nil {
		return none, fmt.Errorf("client: %w", err)
	}
	server, err := c.probeEnd(p.Server, p)
	if isLoopback(p.Server) && !client.VIP { // a loopback address is the client itself
		server = client
		err = nil
	}
	if err != nil {
		return none, fmt.Errorf("server: %w", err)
	}
	if client.VIP {
		return none, fmt.Errorf("client: %s: a Service address cannot be a client", p.Client)
	}
	from, to, ok := Family(client, server)
	if !ok {
		return none, errors.New("client and server have no address family in common")
	}
	protocol, port := forFamily(p.Protocol, p.Port, to)
	if p.PortName != "" {
		port = c.portNamed(server, to, p.PortName, protocol)
		if port == 0 {
			return none, fmt.Errorf("port %s: %s has no %s port of that name", p.PortName, p.Server, protocol)
		}
	}
	return c.Judge(set, client, server, from, to, protocol, port), nil
}

func isLoopback(name string) bool {
	a, err := netip.ParseAddr(name)
	return err == nil && a.Unmap().IsLoopback()
}

// portNamed resolves a named port at the server, or returns 0.
func (c *Cluster) portNamed(server Member, to netip.Addr, name string, protocol identity.Protocol) uint16 {
	if w := server.Workload; w != nil {
		return w.PortNamed(name, protocol)
	}
	for i := range c.view.Services {
		s := &c.view.Services[i]
		if !slices.Contains(s.Addrs, to) {
			continue
		}
		for _, p := range s.Ports {
			defaultsToTCP := p.Protocol == identity.AnyProtocol && protocol == identity.TCP
			if p.Name == name && (p.Protocol == protocol || defaultsToTCP) {
				return p.Port
			}
		}
	}
	return 0
}

// AppendJSON writes the probe followed by its answer: egress, ingress and verdict ("allow" or "deny"), onDeny if a
// policy sets it ("reject" or "drop"), and the reasons or an error.
func (a Answer) AppendJSON(b []byte, p *Probe) ([]byte, error) {
	b = append(b, '{')
	for _, f := range p.fields {
		b = fmt.Appendf(b, "%s:%s,", f.key, f.value)
	}
	if a.Err != nil {
		return appendLastField(b, "error", a.Err.Error())
	}
	d := a.Decision
	b = fmt.Appendf(b, `"egress":"%s","ingress":"%s","verdict":"%s",`, d.Egress.Verdict, d.Ingress.Verdict, d.Verdict)
	if onDeny := d.OnDeny(); onDeny != "" {
		b = fmt.Appendf(b, `"onDeny":"%s",`, string(onDeny))
	}
	return appendLastField(b, "reasons", d.Reasons())
}

// appendLastField appends a field and closes the object.
func appendLastField(b []byte, key string, value any) ([]byte, error) {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(value); err != nil {
		return b, err
	}
	encoded := bytes.TrimSuffix(buf.Bytes(), []byte{'\n'})
	return fmt.Appendf(b, `"%s":%s}`, key, encoded), nil
}
