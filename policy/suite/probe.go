package suite

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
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
		p.place = place
		if err != nil {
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
	if _, err := r.dec.Token(); err != nil { // the closing bracket
		return nil, r.syntax(err)
	}
	if _, err := r.dec.Token(); err == nil {
		return nil, r.errorf(r.dec.InputOffset(), "unexpected data after the array of probes")
	}
	return out, nil
}

// probeReader decodes probes and tracks the current line.
type probeReader struct {
	name    string
	data    []byte
	dec     *json.Decoder
	line    int   // line number of the byte at the offset counted
	counted int64 // offset up to which lines were counted
}

// place returns "name:line" for a byte offset. It must be called with ascending offsets.
func (r *probeReader) place(offset int64) string {
	offset = min(max(offset, r.counted), int64(len(r.data)))
	r.line += bytes.Count(r.data[r.counted:offset], []byte{'\n'})
	r.counted = offset
	return fmt.Sprintf("%s:%d", r.name, r.line)
}

func (r *probeReader) errorf(offset int64, format string, args ...any) error {
	return fmt.Errorf("%s: %w", r.place(offset), fmt.Errorf(format, args...))
}

func (r *probeReader) syntax(err error) error {
	offset := int64(len(r.data))
	// Decoder.More reports the end of the file as a syntax error, while Decode tells them apart.
	isTruncated := errors.Is(json.NewDecoder(bytes.NewReader(r.data)).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF)
	if syntaxErr, ok := errors.AsType[*json.SyntaxError](err); ok && !isTruncated {
		offset = max(syntaxErr.Offset-1, 0)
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
		if err := p.keepField(key, value); err != nil {
			return p, err
		}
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

// keepField stores a field for the output. It rejects a repeated key.
func (p *Probe) keepField(key string, value json.RawMessage) error {
	quotedKey, err := json.Marshal(key)
	if err != nil {
		return err
	}
	if p.hasField(string(quotedKey)) {
		return fmt.Errorf("%s is given twice", key)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, value); err != nil {
		return err
	}
	p.fields = append(p.fields, field{string(quotedKey), compact.Bytes()})
	return nil
}

func (p *Probe) hasField(quotedKey string) bool {
	return slices.ContainsFunc(p.fields, func(f field) bool { return f.key == quotedKey })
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
	return p.setProtocol(s)
}

func (p *Probe) setProtocol(s string) error {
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
	isString := value[0] == '"'
	if isString {
		if err := text(value, &s); err != nil {
			return err
		}
	}
	declared := p.Protocol
	s = p.takeProtocolPrefix(s)
	if p.Protocol != declared && p.hasField(`"protocol"`) {
		return fmt.Errorf("%s: conflicts with protocol %s", value, declared)
	}
	n, err := strconv.ParseInt(s, 10, 64)
	low, high := numberRange(p.Protocol)
	switch {
	case err == nil && (n < low || n > high):
		return fmt.Errorf("%s: out of range %d-%d", s, low, high)
	case err == nil:
		p.Port = uint16(n)
	case p.Protocol.IsICMP() || !isString || s == "":
		return fmt.Errorf("%s: want a number from %d to %d or a name", value, low, high)
	default:
		p.PortName = s
	}
	return nil
}

// takeProtocolPrefix sets the probe's protocol from a text such as "TCP/80", and returns the part after the slash. If the
// text does not begin with a protocol, it is returned unchanged.
func (p *Probe) takeProtocolPrefix(s string) string {
	protocol, port, ok := strings.Cut(s, "/")
	if !ok || protocol == "" {
		return s
	}
	if err := p.setProtocol(protocol); err != nil {
		return s
	}
	return port
}

// Place returns the position of the probe in its file, such as "probes.json:14".
func (p *Probe) Place() string { return p.place }
