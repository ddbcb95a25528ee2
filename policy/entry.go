package policy

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Direction is the direction of traffic relative to a workload.
type Direction uint8

const (
	Egress Direction = iota + 1
	Ingress
)

func (d Direction) String() string {
	if d == Ingress {
		return "ingress"
	}
	return "egress"
}

func (d Direction) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// Verdict is what happens to a connection. The zero value denies.
type Verdict uint8

const (
	Deny  Verdict = iota
	Alert         // allowed, but would be denied in enforce mode
	Allow
)

func (v Verdict) String() string { return [...]string{"deny", "alert", "allow"}[v] }

func (v Verdict) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

func (v *Verdict) UnmarshalText(b []byte) error {
	for _, x := range []Verdict{Deny, Alert, Allow} {
		if x.String() == string(b) {
			*v = x
			return nil
		}
	}
	return fmt.Errorf("verdict %q: want allow, alert or deny", b)
}

// Mode is the rollout stage of a service: learn (allow and record), alert (allow, and alert on what policy denies) or
// enforce (deny and alert). The zero value is learn.
type Mode uint8

const (
	Learn Mode = iota
	AlertMode
	Enforce
)

func (m Mode) String() string { return [...]string{"learn", "alert", "enforce"}[m] }

// ParseMode reads learn, alert or enforce.
func ParseMode(s string) (Mode, error) {
	for _, m := range []Mode{Learn, AlertMode, Enforce} {
		if m.String() == s {
			return m, nil
		}
	}
	return 0, fmt.Errorf("mode %q: want learn, alert or enforce", s)
}

func (m Mode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

func (m *Mode) UnmarshalText(b []byte) error {
	v, err := ParseMode(string(b))
	*m = v
	return err
}

// Entry is a peer address or block with a protocol and a port range. The entries of one side are sorted and unique, and
// their blocks and ranges are disjoint. An exact entry that a block covers is omitted.
type Entry struct {
	Peer     netip.Prefix      // masked, and never IPv4-mapped; a /32 or /128 is one address
	Protocol identity.Protocol // AnyProtocol matches every protocol and port; Port and EndPort are then 0
	// EndProtocol, if not 0, makes the entry cover all ports of the protocols from Protocol (which may be 0) to
	// EndProtocol. Such ranges arise when a rule for all protocols has exceptions for some of them.
	EndProtocol identity.Protocol
	Port        uint16 // first port, or the message type for ICMP and ICMPv6
	EndPort     uint16 // last port, inclusive; the range 0 to 65535 is every port of the protocol
	Rule        string // the deciding rule, such as "namespace/policy ingress[0]" or "built-in node"
}

// Covers reports whether the entry matches a protocol and port. The port is 0 for protocols without ports.
func (e Entry) Covers(p identity.Protocol, port uint16) bool {
	switch {
	case e.EndProtocol != 0:
		return e.Protocol <= p && p <= e.EndProtocol
	case e.Protocol == identity.AnyProtocol:
		return true
	}
	return e.Protocol == p && e.Port <= port && port <= e.EndPort
}

// Exact reports whether the entry fits in a hash set: one address with one port or with all protocols.
func (e Entry) Exact() bool {
	if !e.Peer.IsSingleIP() || e.EndProtocol != 0 {
		return false
	}
	return e.Protocol == identity.AnyProtocol || (e.Protocol.HasPorts() && e.Port == e.EndPort)
}

// NameEntry allows the addresses that the workload's resolvers return for a DNS name, for as long
// as the response is valid.
type NameEntry struct {
	Name     string            // in lower case and without the final dot: "api.example.com", "*.example.com"
	Protocol identity.Protocol // as in [Entry]
	Port     uint16
	EndPort  uint16
	Rule     string
}

// Side is the compiled policy for one direction of a workload. Traffic that matches Denied is
// denied. Of the remaining traffic, an isolated side allows only Entries and Names. A side that is
// not isolated allows all of it, and its Entries and Names are empty.
type Side struct {
	Isolated bool
	Entries  List
	Denied   List        // sorted and disjoint; in an isolated side, only exceptions to Entries or Names
	Names    []NameEntry // egress only; sorted and unique
	OnDeny   OnDeny

	// DeniedBackends are the denied backends of the Service ports that an egress side allows, sorted. The node filters
	// them after address translation.
	DeniedBackends []DeniedBackend
}

// Equal reports whether two sides are identical, including the names of their rules.
func (s Side) Equal(o Side) bool {
	return s.Isolated == o.Isolated &&
		s.OnDeny == o.OnDeny &&
		s.Entries.Equal(o.Entries) &&
		s.Denied.Equal(o.Denied) &&
		slices.Equal(s.Names, o.Names) &&
		slices.Equal(s.DeniedBackends, o.DeniedBackends)
}

// Equal reports whether s and o have the same egress and the same ingress.
func (s Sides) Equal(o Sides) bool { return s.Egress.Equal(o.Egress) && s.Ingress.Equal(o.Ingress) }

// Judged reports whether the side denies anything, so that its packets must be filtered.
func (s Side) Judged() bool { return s.Isolated || s.Denied.Len() > 0 }

// Sides is the compiled policy of a workload.
type Sides struct {
	Egress  Side
	Ingress Side
}
