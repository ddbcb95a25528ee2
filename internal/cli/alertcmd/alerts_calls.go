package alertcmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// This file describes the alerts about calls in sentences. The other kinds are described by their reason.

// maxInSentence limits the clients and the servers that a sentence names.
const maxInSentence = 3

// callsOf returns the calls of an alert that are still not allowed, or else all of them. It is empty for the other kinds.
func callsOf(al *alert.Alert) []alert.Edge {
	isCall := al.Kind == alert.DeniedBy || al.Kind == alert.NewEdge
	if !isCall || al.Details == nil || al.Protocol == 0 { // a late reply has no protocol
		return nil
	}
	if open := slices.DeleteFunc(slices.Clone(al.Details.Edges), func(e alert.Edge) bool { return !e.Passed.IsZero() }); len(open) > 0 {
		return open
	}
	return al.Details.Edges
}

// callerOf names the client of some calls.
func callerOf(p cli.Platform, al *alert.Alert, calls []alert.Edge) string {
	var addrs []string
	for _, e := range calls {
		addrs = appendNew(addrs, cli.Names(e.Clients.List(), netip.Addr.String)...)
	}
	return cmp.Or(count.List(addrs, maxInSentence), endName(p, al.Client.Service))
}

func endName(p cli.Platform, end string) string {
	if end == policy.NetworkNode {
		return "the " + p.Node()
	}
	return cli.PeerName(p.Name(end))
}

func appendNew(list []string, names ...string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// blocked returns "was blocked", "was sometimes blocked", or "" if all calls of an alert passed.
func blocked(al *alert.Alert) string {
	switch {
	case al.Verdict == policy.Deny:
		return "was blocked"
	case !al.Details.LastLetThrough.IsZero():
		return "was sometimes blocked"
	}
	return ""
}

// title returns the sentence for an alert in a list.
func title(p cli.Platform, al *alert.Alert) string {
	calls := callsOf(al)
	if len(calls) == 0 {
		return alert.TitleOf(withDisplayNames(p, *al))
	}
	var servers []string
	for _, e := range calls {
		servers = appendNew(servers, cmp.Or(e.Name, endName(p, e.Server)))
	}
	target := count.List(servers, maxInSentence)
	switch {
	case len(calls) == 1:
		target += " on " + cli.PortOf(calls[0].Protocol.String(), calls[0].Port)
	case len(servers) == 1:
		target += fmt.Sprintf(" on %d ports", len(calls))
	case len(servers) == 2:
		target = strings.Join(servers, " and ")
	}

	text := callerOf(p, al, calls)
	switch {
	case al.OnlyQuarantined():
		text += " " + blocked(al) + " by a quarantine from calling " + target
	case blocked(al) != "":
		text += " " + blocked(al) + " from calling " + target
	case slices.ContainsFunc(calls, alert.Edge.OnlyProgram):
		text += " called " + target + " with a program that was not in the image"
	case al.Kind == alert.NewEdge:
		text += " called " + target + ", which is new"
	default:
		text += " called " + target + ", which policy denies"
	}
	if !calls[0].Passed.IsZero() {
		text += "; that passes now" // perhaps only because of a mode, while policy still denies it
	}
	return text
}

// withDisplayNames returns a copy of an alert with the names that an older daemon omits.
func withDisplayNames(p cli.Platform, al alert.Alert) *alert.Alert {
	al.Client.DisplayName = cmp.Or(al.Client.DisplayName, p.End(al.Client.Service))
	al.Server.DisplayName = cmp.Or(al.Server.DisplayName, p.End(al.Server.Service))
	return &al
}
