package release

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxListed limits the denied calls of a report, and its hints.
const maxListed = 1000

// dependency is a call that must be allowed on at least one of its ports.
type dependency struct {
	ends      declared.Call // without a port
	ports     []identity.ContainerPort
	morePorts bool // the server may listen on ports that it does not declare
	reason    string
	hint      bool
	obstacle  string // why it gets no rule although it is a fact

	onlyServer bool // the client needs no rule, as for queries to its resolver
	undated    bool // the running client may declare it too
	settled    bool // a hint that the user has called unused, or whose lookup was denied before the release too
}

func on(protocol identity.Protocol, port uint16) []identity.ContainerPort {
	return []identity.ContainerPort{{Protocol: protocol, Port: port}}
}

// calls returns the distinct connections that policy sees for some ports.
func (d *dependency) calls(ports []identity.ContainerPort) (out []declared.Call) {
	if len(ports) == 0 {
		ports = on(identity.TCP, 0) // only a rule for all ports allows it
	}
	for _, p := range ports {
		call := d.ends
		call.Protocol = p.Protocol
		call.Port = p.Port
		if p.Protocol == identity.TCP && declared.InMesh(call.Client) && declared.InMesh(call.Server) {
			call.Port = declared.TunnelPort
		}
		out = append(out, call)
	}
	return slices.CompactFunc(out, func(a, b declared.Call) bool { return a.Protocol == b.Protocol && a.Port == b.Port })
}

// row describes the dependency. It has a port only if there is no other.
func (d *dependency) row() api.Dependency {
	calls := d.calls(d.ports)
	row := rowOf(calls[0])
	if len(calls) > 1 {
		row.Port = 0
	}
	return row
}

func rowOf(c declared.Call) api.Dependency {
	return api.Dependency{Client: c.Name(c.Client), Server: c.Name(c.Server), Protocol: c.Protocol.String(), Port: c.Port}
}

// anyPort returns only the ends of a call.
func anyPort(d api.Dependency) api.Dependency {
	return api.Dependency{Client: d.Client, Server: d.Server}
}

func (s *state) satisfies(d dependency) bool {
	if d.onlyServer {
		return slices.ContainsFunc(d.calls(d.ports), func(c declared.Call) bool {
			decision := s.set.Evaluate(s.view, c.Connection())
			return decision.Side(policy.Ingress).Verdict == policy.Allow
		})
	}

	possible := d.ports
	if d.morePorts {
		admitted := s.portsInRules(d.ends.Server, policy.Ingress)
		possible = slices.Concat(d.ports, admitted, s.portsInRules(d.ends.Client, policy.Egress))
	}
	return slices.ContainsFunc(d.calls(possible), s.allows)
}

// resolves reports whether the client of a call may look up its server.
func (s *state) resolves(c declared.Call) bool {
	return c.Outside.Lookup == "" || !s.set.EvaluateSide(s.view, c.Connection(), policy.Egress).LookupDenied
}

// awaitsDecision reports whether the lookup of a call is denied, and no user has refused that name.
func (s *state) awaitsDecision(c declared.Call) bool {
	return !s.resolves(c) && !permit.RefusesLookup(s.set.LookupsIn(s.view, c.Client), c.Outside.Lookup)
}

// check reports a dependency that is allowed on none of its ports. It plans rules only for a fact with one port.
func (c *checker) check(d dependency) {
	list := &c.report.Denied
	if d.hint {
		list = &c.report.Hints
	}
	if len(*list) == maxListed {
		c.unknowns.add(declared.UnknownLimit, "the release", fmt.Sprintf("only %d denied calls or hints are listed", maxListed))
		return
	}

	row := d.row()
	if c.checked[row] || (row.Port == 0 || d.morePorts) && c.checked[anyPort(row)] || c.after.satisfies(d) {
		return
	}
	c.checked[row] = true
	c.checked[anyPort(row)] = true

	calls := d.calls(d.ports)
	denial := Denial{Dependency: row, Obstacle: d.obstacle}
	denial.Reason = d.reason
	if !c.after.resolves(calls[0]) {
		denial.Reason += " Its lookup would be denied."
	}
	shown := row
	shown.Client, shown.Server = c.words.Name(row.Client), c.words.Name(row.Server)
	unsettled := d.hint && !d.settled && c.after.awaitsDecision(calls[0])
	if unsettled {
		c.unknowns.add(declared.UnknownHost, shown.Client+" → "+row.Server,
			"the client may look up this name, and would get NXDOMAIN; allow the call, deny its lookup, or answer that it is never made")
	}
	if unsettled || d.undated && !d.hint {
		denial.IfUnused = declaredQuestion(shown) + "=" + unusedChoice
	}
	switch {
	case d.hint || d.obstacle != "":
		denial.Commands = c.allowCommands(calls)
		if record := d.ends.Outside.Lookup; record != row.Server && !c.after.resolves(calls[0]) {
			denial.Commands = slices.Insert(denial.Commands, 0, c.allowCommand(calls[0], command.Lookup(shown.Client, record)))
		}
	case row.Port == 0 && calls[0].Protocol.HasPorts():
		denial.Obstacle = unknownPort(calls)
		denial.Commands = c.allowCommands(calls)
	case c.after.mayAllowByAddress(calls[0]) && c.after.resolves(calls[0]):
		c.unknowns = append(c.unknowns, declared.Unknown{
			Kind:    declared.UnknownHost,
			Subject: c.words.Name(row.Client) + " → " + row.Server + " " + flow.PortName(calls[0].Protocol, row.Port),
			Reason:  "the rules for this port name addresses or networks, which may or may not include that host",
			Command: c.allowCommands(calls)[0],
		})
		return
	default:
		if err := c.plan(calls[0], d.reason); err != nil {
			denial.Obstacle = err.Error()
		}
	}
	*list = append(*list, denial)
}

func unknownPort(calls []declared.Call) string {
	if len(calls) == 1 {
		return "the port is not known; write it beside the host"
	}
	var names []string
	for _, call := range calls {
		names = append(names, flow.PortName(call.Protocol, call.Port))
	}
	return "the port may be " + strings.Join(names, " or ") + "; write it beside the host"
}

func (c *checker) allowCommands(calls []declared.Call) (out []string) {
	for _, call := range calls {
		row := rowOf(call)
		named := command.Call{Client: row.Client, Server: row.Server, Protocol: row.Protocol, Port: row.Port}
		if call.Server == nil && call.Outside.Peer.APIServer { // only its Service has the same port everywhere
			named.Server = declared.APIService.String()
			named.Port = apiService.Ports[0].Port
		}
		named.UnknownPort = named.Port == 0 && call.Protocol.HasPorts()
		out = append(out, c.allowCommand(call, named.Shown(c.words.Name)))
	}
	return out
}

// allowCommand returns the command for a call, in a form that works before the release is deployed.
func (c *checker) allowCommand(call declared.Call, named command.Call) string {
	allow := command.Allow(named).Out(c.dir)
	if c.isNew(call.Client) || c.isNew(call.Server) {
		allow = allow.Flag("--future")
	}
	return allow.String()
}

// isNew reports whether an end of a call is a service that does not run before the release.
func (c *checker) isNew(w *identity.Workload) bool {
	return w != nil && len(c.before.workloads[w.Service]) == 0
}

// allowRules returns the permanent Allow rules of a workload, which may be nil.
func (s *state) allowRules(w *identity.Workload, d policy.Direction) (out []policy.Rule) {
	if w == nil {
		return nil
	}
	for _, p := range s.set.About(w, d) {
		for _, rule := range p.Rules(d) {
			if rule.Action == policy.ActionAllow && rule.Expires.IsZero() {
				out = append(out, rule)
			}
		}
	}
	return out
}

// portsInRules returns a port of each entry in the Allow rules of a workload.
func (s *state) portsInRules(w *identity.Workload, d policy.Direction) (out []identity.ContainerPort) {
	for _, rule := range s.allowRules(w, d) {
		for _, port := range rule.Ports {
			if port.Port == nil || port.Port.IntVal == 0 {
				continue
			}
			allowed := identity.ContainerPort{Protocol: cmp.Or(port.Protocol, identity.TCP), Port: uint16(port.Port.IntVal)}
			if !slices.Contains(out, allowed) {
				out = append(out, allowed)
			}
		}
	}
	return out
}

// peersOn returns the peers of the Allow rules of a workload that cover a port.
func (s *state) peersOn(w *identity.Workload, d policy.Direction, port identity.ContainerPort) (out []policy.Peer) {
	covers := func(p policy.Port) bool {
		switch {
		case cmp.Or(p.Protocol, identity.TCP) != port.Protocol:
			return false
		case p.Port == nil:
			return true
		case p.EndPort != nil:
			return p.Port.IntVal <= int32(port.Port) && int32(port.Port) <= *p.EndPort
		case p.Port.StrVal != "":
			return d == policy.Ingress && w.PortNamed(p.Port.StrVal, port.Protocol) == port.Port
		}
		return p.Port.IntVal == int32(port.Port)
	}
	for _, rule := range s.allowRules(w, d) {
		if len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, covers) {
			out = append(out, rule.Peers...)
		}
	}
	return out
}

// mayAllowByAddress reports whether the verdict for an outside end depends on what the check lacks: the address of a
// name, the nodes, or the networks in the daemon's configuration.
func (s *state) mayAllowByAddress(c declared.Call) bool {
	if c.Client != nil && c.Server != nil {
		return false
	}
	port := identity.ContainerPort{Protocol: c.Protocol, Port: c.Port}
	peers := slices.Concat(s.peersOn(c.Client, policy.Egress, port), s.peersOn(c.Server, policy.Ingress, port))
	return slices.ContainsFunc(peers, func(p policy.Peer) bool {
		configured := p.Network != "" && p.Network != policy.NetworkWorld && p.Network != policy.NetworkDNS
		byAddress := p.IPBlock != nil || p.AddressGroup != ""
		toNodes := p.NodeSelector != nil && c.Server == nil
		return configured || toNodes || byAddress && c.Outside.Peer.DNSName != ""
	})
}
