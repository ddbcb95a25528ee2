// Package apirow converts values that several components return into the types and texts of the API.
package apirow

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy/simulate"
)

// ByName replaces the address of an outside server by its name, so that a decision does not cover other names of the address.
func ByName(e api.Edge) api.Edge {
	if _, err := netip.ParseAddr(e.Server); err == nil && len(e.Names) > 0 {
		e.Server = e.Names[0]
	}
	return e
}

// CallOf names an edge in a command.
func CallOf(e api.Edge) command.Call {
	return command.Call{Client: e.Client, Server: ByName(e).Server, Protocol: e.Protocol, Port: e.Port}
}

// Edge converts an edge for the API.
func Edge(e *flow.Edge) api.Edge {
	row := api.Edge{
		Client:   e.Client.String(),
		Server:   EndText(e, e.Server),
		Protocol: e.Protocol.String(),
		Port:     e.Port,
		First:    e.First,
		Last:     e.Last,
		Count:    max(e.Passed(), e.Count()+e.WouldDeny()),
		Bytes:    e.Bytes(),
		Denied:   e.Denied(),
		Clients:  members(e.Clients),
		Servers:  members(e.Servers),
	}
	if len(e.VIPs.Items) > 0 {
		row.VIP = e.VIPs.Items[0].What.String()
	}
	row.Names = e.NameList()
	if e.Process != (flow.Process{}) {
		row.Process = Process(&e.Process)
	}
	row.Acknowledged = e.IsAcknowledged()
	row.AppProtocol = e.Application.Name
	row.SNI = e.Application.ServerName
	return row
}

// EndText names an end of an edge. An outside host is named by its address even if it has DNS names, which the edge
// lists separately.
func EndText(e *flow.Edge, end flow.End) string {
	if end.Kind == identity.World && end.Name != "" && len(e.Addrs.Items) > 0 {
		return e.Addrs.Items[0].What.String()
	}
	return end.String()
}

func members(list flow.Earliest[flow.Member]) []string {
	out := []string{}
	for _, m := range list.Items {
		out = append(out, m.What.String())
	}
	return out
}

// Process converts a process, which may be nil, for the API.
func Process(p *flow.Process) *api.Process {
	return (*api.Process)(p)
}

// NameOfRow formats an edge for messages.
func NameOfRow(e *api.Edge) string {
	return fmt.Sprintf("%s → %s %s/%d", e.Client, e.Server, e.Protocol, e.Port)
}

// NameOfEdge formats an edge uniquely.
func NameOfEdge(e *simulate.Edge) string {
	return fmt.Sprintf("%s → %s %s", e.Client, e.Server, flow.PortName(e.Protocol, e.Port))
}

// Errorf returns an API error with a code. If the message wraps an API error, that error is returned instead.
func Errorf(code, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if known, ok := errors.AsType[*api.Error](err); ok {
		return known
	}
	return api.Errorf(code, "%s", err)
}

// FirstNames joins the first three names and counts the rest.
func FirstNames(names []string) string { return count.List(names, 3) }
