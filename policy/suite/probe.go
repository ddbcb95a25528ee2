package suite

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Probe is one connection in probes.json. Its ends are "namespace/pod", an address, a node's name or a Service.
type Probe struct {
	Client   string
	Server   string
	Protocol identity.Protocol // ICMP stands for both ICMP and ICMPv6
	Port     uint16            // the port, or the message type for ICMP
	PortName string            // the name of a container port or of a Service port, used instead of Port

	place  string  // "probes.json:14"
	fields []field // the JSON fields in their original order, without answerKeys
}

type field struct {
	key   string // the key as it was written, with its quotes
	value json.RawMessage
}

// maxProbeErrors limits the errors reported for one file.
const maxProbeErrors = 20

// answerKeys are the JSON fields of an answer. They are removed from the input, so that an output
// file can be used as input.
var answerKeys = []string{"ingress", "egress", "verdict", "onDeny", "reasons", "latency_ms", "error"}

// ParseProbes parses probes.json, which is an array of objects of this form:
//
//	{"client": "ns/pod or IP", "server": "ns/pod or IP", "protocol": "TCP|UDP|SCTP|ICMP", "port": 80 or "name"}
//
// The protocol defaults to TCP. For ICMP, port is the type and defaults to an echo request. Other keys are preserved.
// Errors have the form "name:line: probe 3: cause", where probes are numbered from 0, as in the lab. If there are
// errors, they are joined and no probes are returned.
func ParseProbes(name string, data []byte) ([]Probe, error) {
	data, err := manifest.Text(name, data)
	if err != nil {
		return nil, err
	}
	r := &probeReader{name: name, data: data, dec: json.NewDecoder(bytes.NewReader(data)), line: 1}
	first, err := r.dec.Token()
	if err != nil {
		return nil, r.syntax(err)
	}
	if first != json.Delim('[') {
		return nil, r.errorf(r.dec.InputOffset(), "want an array of probes, got %v", first)
	}
	var out []Probe
	var errs []error
	for r.dec.More() {
		var raw json.RawMessage
		if err := r.dec.Decode(&raw); err != nil {
			return nil, errors.Join(append(errs, r.syntax(err))...)
		}
		place := r.place(r.dec.InputOffset() - int64(len(raw)))
		p, err := parseProbe(raw)
		if p.place = place; err != nil {
			errs = append(errs, fmt.Errorf("%s: probe %d: %w", place, len(out), err))
		}
		if len(errs) >= maxProbeErrors {
			break
		}
		out = append(out, p)
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	if _, err := r.dec.Token(); err != nil {
		return nil, r.syntax(err)
	}
	if _, err := r.dec.Token(); err == nil {
		return nil, r.errorf(r.dec.InputOffset(), "unexpected data after the array of probes")
	}
	return out, nil
}

// probeReader decodes probes and tracks the current line.
type probeReader struct {
	name string
	data []byte
	dec  *json.Decoder
	line int   // line number of the byte at offset at
	at   int64 // offset up to which lines were counted
}

// place returns "name:line" for a byte offset. It must be called with ascending offsets.
func (r *probeReader) place(offset int64) string {
	offset = min(max(offset, r.at), int64(len(r.data)))
	r.line += bytes.Count(r.data[r.at:offset], []byte{'\n'})
	r.at = offset
	return fmt.Sprintf("%s:%d", r.name, r.line)
}

func (r *probeReader) errorf(offset int64, format string, args ...any) error {
	return fmt.Errorf("%s: %w", r.place(offset), fmt.Errorf(format, args...))
}

func (r *probeReader) syntax(err error) error {
	offset := int64(len(r.data))
	if e := (*json.SyntaxError)(nil); errors.As(err, &e) {
		offset = max(e.Offset-1, 0)
	} else {
		err = errors.New("the file ends within the array of probes")
	}
	if len(bytes.TrimSpace(r.data)) == 0 {
		err = errors.New("the file is empty; want an array of probes")
	}
	return r.errorf(offset, "%w", err)
}

// parseProbe reads one object and keeps the order of its keys.
func parseProbe(raw json.RawMessage) (Probe, error) {
	p := Probe{Protocol: identity.TCP}
	dec := json.NewDecoder(bytes.NewReader(raw))
	if t, err := dec.Token(); err != nil || t != json.Delim('{') {
		return p, errors.New("want an object with client, server, protocol and port")
	}
	var port json.RawMessage
	for dec.More() {
		t, err := dec.Token()
		if err != nil {
			return p, err
		}
		key, _ := t.(string) // the decoder accepts only strings as keys
		var value json.RawMessage
		if err := dec.Decode(&value); err != nil {
			return p, err
		}
		if slices.Contains(answerKeys, key) {
			continue
		}
		quoted, err := json.Marshal(key)
		if err != nil {
			return p, err
		}
		if slices.ContainsFunc(p.fields, func(f field) bool { return f.key == string(quoted) }) {
			return p, fmt.Errorf("%s is given twice", key)
		}
		var tight bytes.Buffer
		if err := json.Compact(&tight, value); err != nil {
			return p, err
		}
		p.fields = append(p.fields, field{string(quoted), tight.Bytes()})
		switch key {
		case "client":
			err = text(value, &p.Client)
		case "server":
			err = text(value, &p.Server)
		case "protocol":
			err = p.readProtocol(value)
		case "port":
			port = value
		}
		if err != nil {
			return p, fmt.Errorf("%s: %w", key, err)
		}
	}
	switch {
	case p.Client == "":
		return p, errors.New("client is missing; want namespace/pod or an address")
	case p.Server == "":
		return p, errors.New("server is missing; want namespace/pod or an address")
	}
	if err := p.readPort(port); err != nil {
		return p, fmt.Errorf("port: %w", err)
	}
	return p, nil
}

func text(value json.RawMessage, into *string) error {
	if err := json.Unmarshal(value, into); err != nil {
		return fmt.Errorf("%s: want a string", value)
	}
	return nil
}

func (p *Probe) readProtocol(value json.RawMessage) error {
	var s string
	if err := text(value, &s); err != nil || s == "" {
		return err
	}
	protocol, err := identity.ParseProtocol(s)
	switch {
	case err != nil:
		return fmt.Errorf("%q: want TCP, UDP, SCTP or ICMP", s)
	case protocol == identity.ICMPv6:
		protocol = identity.ICMP // the addresses determine the family
	}
	p.Protocol = protocol
	return nil
}

// Echo requests of ICMP (RFC 792) and ICMPv6 (RFC 4443).
const (
	echo4 = 8
	echo6 = 128
)

// readPort accepts 80, "80" and "http", as well as the forms used in test files, "TCP/80" and "TCP/http". The port is
// optional for an ICMP probe.
func (p *Probe) readPort(value json.RawMessage) error {
	given := len(value) > 0 && string(value) != "null"
	if p.Protocol != identity.AnyProtocol && portless(p.Protocol) {
		if given && string(value) != "0" {
			return fmt.Errorf("%s: protocol %s has no ports", value, p.Protocol.Name())
		}
		return nil
	}
	if !given && p.Protocol.IsICMP() {
		p.Port = echo4
		return nil
	}
	if !given {
		return errors.New("missing; want a number from 1 to 65535 or a name")
	}
	s := string(value)
	if value[0] == '"' {
		if err := text(value, &s); err != nil {
			return err
		}
	}
	if before, rest, both := strings.Cut(s, "/"); both && before != "" {
		quoted, _ := json.Marshal(before) // cannot fail for a string
		given := slices.ContainsFunc(p.fields, func(f field) bool { return f.key == `"protocol"` })
		if was := p.Protocol; p.readProtocol(quoted) == nil {
			if s = rest; given && was != p.Protocol {
				return fmt.Errorf("%s: conflicts with protocol %s", value, was)
			}
		}
	}
	n, err := strconv.ParseInt(s, 10, 64)
	low := int64(1)
	high := int64(65535)
	if p.Protocol.IsICMP() {
		low = 0
		high = 255
	}
	switch {
	case err == nil && (n < low || n > high):
		return fmt.Errorf("%s: out of range %d-%d", s, low, high)
	case err == nil:
		p.Port = uint16(n)
	case p.Protocol.IsICMP() || value[0] != '"' || s == "":
		return fmt.Errorf("%s: want a number from %d to %d or a name", value, low, high)
	default:
		p.PortName = s
	}
	return nil
}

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

// Place returns the position of the probe in its file, such as "probes.json:14".
func (p *Probe) Place() string { return p.place }

func (c *Cluster) ask(set *policy.Set, p *Probe) (policy.Decision, error) {
	var none policy.Decision
	client, err := c.probeEnd(p.Client, p)
	if err != nil {
		return none, fmt.Errorf("client: %w", err)
	}
	server, err := c.probeEnd(p.Server, p)
	if a, bad := netip.ParseAddr(p.Server); bad == nil && a.Unmap().IsLoopback() && !client.VIP {
		server, err = client, nil // a loopback address is the client itself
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
		if port = c.portNamed(server, to, p.PortName, protocol); port == 0 {
			return none, fmt.Errorf("port %s: %s has no %s port of that name", p.PortName, p.Server, protocol)
		}
	}
	return c.Judge(set, client, server, from, to, protocol, port), nil
}

// forFamily converts ICMP to the version for the destination's address family, translating the type
// of an echo request. Other protocols are unchanged.
func forFamily(protocol identity.Protocol, port uint16, to netip.Addr) (identity.Protocol, uint16) {
	switch {
	case !protocol.IsICMP():
		return protocol, port
	case to.Is4() && protocol == identity.ICMPv6 && port == echo6:
		return identity.ICMP, echo4
	case to.Is4():
		return identity.ICMP, port
	case protocol == identity.ICMP && port == echo4:
		return identity.ICMPv6, echo6
	}
	return identity.ICMPv6, port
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
			if p.Name == name && (p.Protocol == protocol || p.Protocol == identity.AnyProtocol && protocol == identity.TCP) {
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
		b = append(append(b, f.key...), ':')
		b = append(append(b, f.value...), ',')
	}
	if a.Err != nil {
		return appendText(append(b, `"error":`...), a.Err.Error(), '}')
	}
	b = append(append(b, `"egress":"`...), a.Decision.Egress.Verdict.String()...)
	b = append(append(b, `","ingress":"`...), a.Decision.Ingress.Verdict.String()...)
	b = append(append(b, `","verdict":"`...), a.Decision.Verdict.String()...)
	if o := a.Decision.OnDeny(); o != "" {
		b = append(append(b, `","onDeny":"`...), o...)
	}
	return appendText(append(b, `","reasons":`...), a.Decision.Reasons(), '}')
}

func appendText(b []byte, v any, end byte) ([]byte, error) {
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return b, err
	}
	return append(append(b, bytes.TrimSuffix(buf.Bytes(), []byte{'\n'})...), end), nil
}
