package alert

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// TitleOf returns a short summary of an alert, such as "shop/web → shop/db TCP/5432: blocked".
func TitleOf(a *Alert) string {
	client := a.Client.service()
	edgeCount := 0
	var current []Edge
	if d := a.Details; d != nil {
		client = strings.TrimSpace(client + " " + d.Version)
		current = d.current()
		edgeCount = len(current)
	}
	outcome := a.outcome()
	if a.OnlyQuarantined() {
		outcome += " by a quarantine"
	}
	if edgeCount > 0 && !current[0].Passed.IsZero() { // if the first current edge is allowed, all edges are
		outcome += ", passes now"
	}
	port := ""
	if a.Protocol != identity.AnyProtocol {
		port = flow.PortName(a.Protocol, a.Port)
	}
	switch {
	case a.Kind == PortScan && a.Ports > 0:
		return fmt.Sprintf("%s scans %s of %s", client, count.Of(a.Ports, "port", "ports"), a.Server.service())
	case a.Kind == PortScan:
		return fmt.Sprintf("%s scans %s of %s", client, port, a.Server.service())
	case !a.isConnection():
		return a.Reason
	case edgeCount > 1 && a.Client.Service == "world":
		return fmt.Sprintf("world → %s, %d ports: %s", a.Server.service(), edgeCount, outcome)
	case edgeCount > 1 && (a.OnlyQuarantined() || slices.ContainsFunc(current, Edge.OnlyProgram)):
		return fmt.Sprintf("%s makes %d calls: %s", client, edgeCount, outcome)
	case edgeCount > 1 && slices.ContainsFunc(current, func(e Edge) bool { return e.Known || e.Until != "" }):
		return fmt.Sprintf("%s makes %d calls that policy denies: %s", client, edgeCount, outcome)
	case edgeCount > 1:
		return fmt.Sprintf("%s tries %d new calls: %s", client, edgeCount, outcome)
	}
	if edgeCount == 1 && len(a.Details.Edges) > 1 {
		// Only one of several edges is still denied. The alert's own fields describe the first edge, which may be another one.
		e := current[0]
		return fmt.Sprintf("%s → %s %s: %s", client, shownServer(e), flow.PortName(e.Protocol, e.Port), outcome)
	}
	server := a.Server.service()
	if a.Server.Name != "" {
		server = a.Server.Name
	} else if server == "world" {
		server = a.Server.Addr.String()
	}
	return fmt.Sprintf("%s → %s %s: %s", client, server, port, outcome)
}
