package alert

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Limits of one alert.
const (
	maxEdges     = 64
	maxWorkloads = 8
)

// isConnection reports whether the alert is of a kind that aggregates connections as edges.
func (a *Alert) isConnection() bool {
	return a.Kind == DeniedBy || a.Kind == NewEdge || a.Kind == NewDestination
}

// isOutage reports whether the alert is about connections that a change of policies or modes has blocked.
func (a *Alert) isOutage() bool { return a.Details != nil && a.Details.Cause != "" }

// actor returns the name under which a client's alerts are grouped, which is usually its service. Outside clients are
// grouped by the server that they called, except that scans are grouped by the client's address.
func actor(a *Alert) string {
	switch {
	case a.Client.Service != "world":
		return a.Client.Service
	case a.Kind == PortScan:
		return a.Client.Addr.String()
	}
	return "world → " + a.Server.Service
}

// keyOf returns the key that duplicates of an alert share.
func keyOf(a *Alert) string {
	parts := []string{actor(a), string(a.Kind)}
	switch {
	case a.isConnection():
		parts = connectionKey(a)
	case a.Kind == PortScan && (a.Details == nil || a.Details.Episode == ""): // one alert per client, until it is acknowledged
	case a.Kind == Shadow:
		parts = append(parts, a.Breaks)
	case a.Kind == Bound:
		parts = append(parts, a.Server.Workload)
	case a.Details != nil && a.Details.Episode != "" && !a.isFinding():
		parts = append(parts, a.Details.Episode)
	default:
		parts = append(parts, cmp.Or(a.foldKey, a.Reason))
	}
	return hashOf(strings.Join(parts, "\n"), keyLength)
}

// connectionKey returns the parts of the key of an alert about connections. All kinds of such alerts share one key, so
// that a client has one alert for each verdict. Outages, episodes and outside ports are reported separately.
func connectionKey(a *Alert) []string {
	parts := []string{actor(a), "connections " + a.Verdict.String()}
	if a.isOutage() {
		parts = append(parts, a.Details.Cause)
	}
	if a.Details != nil && a.Details.Episode != "" {
		parts = append(parts, a.Details.Episode)
	}
	switch a.Server.Service {
	case metadata:
		parts = append(parts, metadata)
	case "world":
		parts = append(parts, "world", a.Protocol.String(), fmt.Sprint(a.Port))
	}
	return parts
}

const (
	// idAlphabet is lower-case base32 without the letters that look like digits.
	idAlphabet = "0123456789abcdefghjkmnpqrstvwxyz"
	idLength   = 6
	keyLength  = 24
)

var idEncoding = base32.NewEncoding(idAlphabet).WithPadding(base32.NoPadding)

// idOf returns the short ID of an actor.
func idOf(actor string) string { return hashOf(actor, idLength) }

// isID reports whether text has the form of an ID.
func isID(text string) bool { return len(text) == idLength && strings.Trim(text, idAlphabet) == "" }

// ownID returns the ID of an alert that is not part of an incident.
func (a *Alert) ownID() string {
	if d := a.Details; d != nil && (d.Cause != "" || d.Episode != "") {
		return idOf(actor(a) + "\n" + d.Cause + d.Episode)
	}
	return idOf(actor(a))
}

func hashOf(text string, length int) string {
	sum := sha256.Sum256([]byte(text))
	return idEncoding.EncodeToString(sum[:])[:length]
}

// overflow returns the alert that aggregates a and all further similar alerts once the rate limit
// is exceeded. after is that limit, in alerts per minute.
func (a Alert) overflow(after int) Alert {
	a.Reason += fmt.Sprintf("; more than %d distinct events of this kind occurred within a minute, so further ones are only counted", after)
	a.foldKey = fmt.Sprintf("the rest, %s: %s", a.Severity, a.why)
	a.Breaks = ""
	a.Violated = ""
	a.Server = Party{}
	a.Protocol = 0
	a.Port = 0
	return a
}

// edgeOf returns the connection of an alert.
func edgeOf(a *Alert) Edge {
	e := a.edge
	e.Server = a.Server.Service
	e.Name = a.Server.Name
	e.DisplayName = a.Server.DisplayName
	e.Protocol = a.Protocol
	e.Port = a.Port
	e.Verdict = a.Verdict
	e.Count = a.Count
	e.First = a.First
	e.Last = a.Last
	e.Reason = a.Reason
	e.Process = a.Client.Process
	if e.Server == "world" && a.Server.Addr.IsValid() {
		e.Server = a.Server.Addr.String()
	}
	if a.Client.Service == "world" && a.Client.Addr.IsValid() {
		e.Clients = addressesOf(a.Client.Addr)
	}
	return e
}

// same reports whether two edges have the same client, server and port. Addresses with the same name are one server.
// A call to an address without a lookup is another edge than a call to its name, because it needs another rule.
func (e Edge) same(o Edge) bool {
	if e.Client != o.Client || e.Protocol != o.Protocol || e.Port != o.Port {
		return false
	}
	sameName := e.Name != "" && e.Name == o.Name
	if e.SharedWith != "" || o.SharedWith != "" {
		return sameName
	}
	return sameName || e.Server == o.Server && (e.Name == "") == (o.Name == "")
}

// countEdge adds the connections of e, which the given end reported.
func (d *Details) countEdge(e Edge, from policy.Direction) {
	e.by[from] = e.Count
	d.join(e)
}

// Speaks records the application protocol of an edge in the alerts of a client.
func (f *Folder) Speaks(client, server string, protocol identity.Protocol, port uint16, name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.entries {
		if r.Alert.Client.Service != client || !r.Alert.isConnection() {
			continue
		}
		for i := range r.Alert.Details.Edges {
			e := &r.Alert.Details.Edges[i]
			matches := e.Server == server && e.Protocol == protocol && e.Port == port
			if matches && e.AppProtocol == "" {
				e.AppProtocol = name
				r.dirty = true
			}
		}
	}
}

// count returns the number of connections on all edges, including the omitted ones.
func (d *Details) count() (n uint64) {
	for _, e := range d.Edges {
		n += e.Count
	}
	return n + uint64(d.More)
}
