package story

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// A call is one cell of the matrix. An end is the ID of a service or an outside address, and a server may be a DNS name.
type call struct {
	client, server string
	port           int // of TCP; dnsPort, recursorPort and echoPort are those of UDP, and lookup stands for a query for the server's name
}

const lookup = 0

func isService(end string) bool { return strings.Contains(end, "/") && !isRange(end) }
func isName(end string) bool    { return strings.HasSuffix(end, ".example") }

func isRange(end string) bool {
	_, err := netip.ParsePrefix(end)
	return err == nil
}

func (c call) protocol() string {
	switch c.port {
	case lookup:
		return "lookup"
	case dnsPort, recursorPort, echoPort:
		return "UDP"
	}
	return "TCP"
}

func (c call) isTCP() bool   { return c.protocol() == "TCP" }
func (c call) isEcho() bool  { return c.port == echoPort }
func (c call) isQuery() bool { return !c.isTCP() && !c.isEcho() }

// portWord returns the port as a command takes it.
func (c call) portWord() string {
	switch c.port {
	case lookup:
		return "lookup"
	case dnsPort, recursorPort, echoPort:
		return fmt.Sprint("UDP/", c.port)
	}
	return fmt.Sprint(c.port)
}

func (c call) String() string { return c.client + " " + c.server + " " + c.portWord() }

// parseCall is the inverse of String.
func parseCall(words []string) call {
	port, _ := parsePorts(words[2])
	return call{words[0], words[1], port}
}

// parsePorts reads a port or a range as a command takes it.
func parsePorts(word string) (first, last int) {
	_, _ = fmt.Sscanf(word[strings.Index(word, "/")+1:], "%d-%d", &first, &last) // "lookup" and the end are optional
	return first, max(first, last)
}

// lookup returns the lookup that precedes a call to a name.
func (c call) lookup() call { return call{c.client, c.server, lookup} }

func (c call) byName() bool { return isName(c.server) && c.port != lookup }

func (c call) touches(id string) bool { return c.client == id || c.server == id }

func (c call) inProject(project string) bool {
	return strings.HasPrefix(c.client, project+"/") || strings.HasPrefix(c.server, project+"/")
}

// An answer is yes, no, or unknown if Bulkhead says that it cannot tell.
type answer string

const (
	unknown answer = ""
	yes     answer = "yes"
	no      answer = "no"
)

func answerOf(b bool) answer {
	if b {
		return yes
	}
	return no
}

func both(a, b answer) answer {
	if a == no || b == no {
		return no
	}
	return min(a, b)
}

// differs reports whether both answers are known, and not the same.
func (a answer) differs(b answer) bool { return a != unknown && b != unknown && a != b }

// A verdict is what Bulkhead says about a call.
type verdict struct {
	egress, ingress answer // whether the policies of that end allow it, regardless of modes
	passes          answer // whether the packets pass, with those of a lookup that it needs

	split bool // between two services, the packets of the second address family have the opposite result
}

func (v verdict) allowed() answer { return both(v.egress, v.ingress) }

func (v verdict) differs(o verdict) bool {
	return v.egress.differs(o.egress) || v.ingress.differs(o.ingress) || v.passes.differs(o.passes)
}

func (v verdict) String() string {
	return fmt.Sprintf("(egress allowed: %s, ingress allowed: %s, passes: %s)", cmp.Or(v.egress, "?"), cmp.Or(v.ingress, "?"), cmp.Or(v.passes, "?"))
}

// A matrix has the verdicts of all calls between running services and the outside.
type matrix struct {
	verdicts map[call]verdict
	modes    map[string]string // by the ID of a service
	inputs   map[side]string   // see [world.inputs]
}

func sortedCalls[V any](m map[call]V) []call {
	return slices.SortedFunc(maps.Keys(m), func(a, b call) int {
		return cmp.Or(cmp.Compare(a.client, b.client), cmp.Compare(a.server, b.server), cmp.Compare(a.port, b.port))
	})
}

// changed returns the calls whose verdicts are different in another matrix.
func (m matrix) changed(other matrix) []call {
	return filter(sortedCalls(m.verdicts), func(c call) bool { return m.verdicts[c].differs(other.verdicts[c]) })
}

// changedModes returns the services whose modes are different in another matrix.
func (m matrix) changedModes(other matrix) []string {
	return filter(slices.Sorted(maps.Keys(m.modes)), func(id string) bool { return other.modes[id] != "" && other.modes[id] != m.modes[id] })
}

// same reports whether two matrices agree about the services that both have.
func (m matrix) same(other matrix) bool { return len(m.changedModes(other))+len(m.changed(other)) == 0 }

// enforced reports whether all services at the ends of a call are in mode enforce.
func (m matrix) enforced(c call) bool {
	return (!isService(c.client) || m.modes[c.client] == "enforce") && (!isService(c.server) || m.modes[c.server] == "enforce")
}

// calls returns the cells of the matrix. The lookup of a name precedes the connection.
func (w *world) calls() (out []call) {
	for _, s := range w.running() {
		for _, server := range w.running() {
			if server != s && server.echoes {
				out = append(out, call{s.id, server.id, echoPort})
			}
			for _, port := range servicePorts {
				if server != s && (port == webPort || server.tier == "data") {
					out = append(out, call{s.id, server.id, port})
				}
			}
		}

		// One service meets the whole outside, and the others a part of it.
		outsiders, names := w.outsiders(), outsideNames
		if s.id != "shop/web" {
			outsiders, names = outsiders[:1], names[:1]
		}
		for _, a := range outsiders {
			out = append(out, call{s.id, a, outsidePort}, call{a, s.id, webPort})
		}
		for _, name := range names {
			out = append(out, call{s.id, name, lookup}, call{s.id, name, outsidePort})
		}
		if s.resolves || s.recurses {
			out = append(out, call{s.id, w.families()[0].router, dnsPort})
		}
		if recursor := find(w.running(), func(s *service) bool { return s.recurses }); s.resolves && recursor != nil {
			out = append(out, call{s.id, recursor.id, recursorPort})
		}
	}
	return out
}
