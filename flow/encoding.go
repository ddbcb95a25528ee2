package flow

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// schema is the format version of EncodeEdge and EncodeKnown. A reader rejects newer versions.
const schema = 1

// endJSON is the stored form of an End.
type endJSON struct {
	Kind      string     `json:"kind"`
	Namespace string     `json:"ns,omitempty"`
	Name      string     `json:"name,omitempty"`
	Addr      netip.Addr `json:"addr,omitzero"`
}

func (e End) MarshalJSON() ([]byte, error) {
	j := endJSON{Kind: e.Kind.String(), Name: e.Name, Addr: e.Addr}
	if e.Kind == identity.Pod {
		j.Namespace = e.Service.Namespace
		j.Name = e.Service.Name
	}
	return json.Marshal(j)
}

func (e *End) UnmarshalJSON(data []byte) error {
	var j endJSON
	if err := json.Unmarshal(data, &j); err != nil {
		return err
	}
	kind, err := parseKind(j.Kind)
	if err != nil {
		return err
	}
	*e = End{Kind: kind}
	switch kind {
	case identity.Pod:
		e.Service = identity.Service{Namespace: j.Namespace, Name: j.Name}
	case identity.World:
		e.Name = j.Name
		e.Addr = j.Addr.Unmap().WithZone("")
	case identity.Network, identity.VIP:
		e.Name = j.Name
	}
	return nil
}

func parseKind(s string) (identity.PeerKind, error) {
	for k := identity.World; k <= identity.Network; k++ {
		if k.String() == s {
			return k, nil
		}
	}
	return 0, fmt.Errorf("kind of peer %q: want world, workload, node, dns, vip or network", s)
}

// keyJSON is the stored form of a Key.
type keyJSON struct {
	V        int               `json:"v"`
	Client   End               `json:"client"`
	Server   End               `json:"server"`
	Protocol identity.Protocol `json:"protocol"`
	Port     uint16            `json:"port"`
	Owned    bool              `json:"owned,omitempty"` // services are named after their owners; see Edge.Labelled
}

func (j *keyJSON) key() (Key, error) {
	if j.V < 1 || j.V > schema {
		return Key{}, fmt.Errorf("schema %d: this program knows 1 to %d", j.V, schema)
	}
	if j.Protocol == identity.AnyProtocol {
		return Key{}, fmt.Errorf("protocol any: an edge has one")
	}
	return Key{Client: j.Client, Server: j.Server, Protocol: j.Protocol, Port: j.Port}, nil
}

func (k Key) json(labelled bool) keyJSON {
	return keyJSON{V: schema, Client: k.Client, Server: k.Server, Protocol: k.Protocol, Port: k.Port, Owned: !labelled}
}

// idEscaper escapes the separators of an ID.
var idEscaper = strings.NewReplacer("%", "%25", "|", "%7C", ">", "%3E")

// ID returns a stable, unique string to use as the edge's key in a store. IDs sort by client.
func (k Key) ID() string {
	end := func(e End) string {
		parts := []string{
			e.Kind.String(),
			idEscaper.Replace(e.Service.Namespace),
			idEscaper.Replace(e.Service.Name),
			idEscaper.Replace(e.Name),
			addrText(e.Addr),
		}
		return strings.Join(parts, "|")
	}
	return fmt.Sprintf("%s>%s>%d/%d", end(k.Client), end(k.Server), k.Protocol, k.Port)
}

func addrText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// edgeJSON is the stored form of an Edge.
type edgeJSON struct {
	keyJSON
	First    time.Time            `json:"first"`
	Last     time.Time            `json:"last"`
	AtClient Tally                `json:"atClient"`
	AtServer Tally                `json:"atServer"`
	Clients  Earliest[Member]     `json:"clients"`
	Servers  Earliest[Member]     `json:"servers"`
	VIPs     Earliest[Dialled]    `json:"vips"`
	Names    Earliest[DNSName]    `json:"names,omitzero"`
	Times    Occasions            `json:"times,omitempty"`
	Early    bool                 `json:"early,omitempty"`
	Adopted  bool                 `json:"adopted,omitempty"`
	Activity uint64               `json:"activity,omitempty"`
	Held     string               `json:"held,omitempty"`
	Decision Decision             `json:"decision,omitzero"`
	Addrs    Earliest[netip.Addr] `json:"addrs,omitzero"`
	Process  Process              `json:"process,omitzero"`

	Application Application `json:"appProtocol,omitzero"`
	Waiver      Waiver      `json:"waiver,omitempty"`
	InContainer bool        `json:"inContainer,omitempty"`
	PodAddrAt   time.Time   `json:"podAddrAt,omitzero"`

	Acknowledged time.Time `json:"acknowledged,omitzero"`
}

// EncodeEdge returns the value to store under [Key.ID].
func EncodeEdge(e Edge) ([]byte, error) {
	return json.Marshal(edgeJSON{
		keyJSON:     e.Key.json(e.Labelled),
		First:       e.First,
		Last:        e.Last,
		AtClient:    e.AtClient,
		AtServer:    e.AtServer,
		Clients:     e.Clients,
		Servers:     e.Servers,
		VIPs:        e.VIPs,
		Names:       e.Names,
		Times:       e.Times,
		Early:       e.Early,
		Adopted:     e.Adopted,
		Activity:    e.Activity,
		Held:        e.Held,
		Decision:    e.Decision,
		Addrs:       e.Addrs,
		Process:     e.Process,
		Application: e.Application,
		Waiver:      e.Waiver,
		InContainer: e.InContainer,
		PodAddrAt:   e.PodAddrAt,

		Acknowledged: e.Acknowledged,
	})
}

// DecodeEdge parses the output of [EncodeEdge].
func DecodeEdge(data []byte) (Edge, error) {
	var j edgeJSON
	if err := json.Unmarshal(data, &j); err != nil {
		return Edge{}, fmt.Errorf("stored edge: %w", err)
	}
	k, err := j.key()
	if err != nil {
		return Edge{}, fmt.Errorf("stored edge: %w", err)
	}
	j.Clients.sort()
	j.Servers.sort()
	j.VIPs.sort()
	j.Names.sort()
	j.Addrs.sort()
	e := Edge{
		Key:         k,
		First:       j.First,
		Last:        j.Last,
		AtClient:    j.AtClient,
		AtServer:    j.AtServer,
		Clients:     j.Clients,
		Servers:     j.Servers,
		VIPs:        j.VIPs,
		Names:       j.Names,
		Times:       j.Times,
		Early:       j.Early,
		Adopted:     j.Adopted,
		Activity:    j.Activity,
		Decision:    j.Decision,
		Addrs:       j.Addrs,
		Process:     j.Process,
		Application: j.Application,
		Waiver:      j.Waiver,
		InContainer: j.InContainer,
		PodAddrAt:   j.PodAddrAt,
		Labelled:    !j.Owned,

		Acknowledged: j.Acknowledged,
	}
	e.SetHold(legacyHold(j.Held))
	return e, nil
}
