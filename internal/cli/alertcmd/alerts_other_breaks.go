package alertcmd

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// printOtherBreaks prints the observed calls that denying an incident would stop besides its own. For example, a rule for an
// address also stops the names that lead to it.
func (a *app) printOtherBreaks(ctx context.Context, list []alert.Alert) {
	id, subjects := list[0].ID, subjectsOf(list)
	patch, err := a.Patch(ctx, api.PatchRequest{Deny: true, Alert: id, Subjects: subjects})
	if err != nil || len(patch.Edits) == 0 { // no policy can deny it, or one does already
		return
	}
	deny := command.DenyAlert(id, subjects...)
	p, err := a.Client().Preview(ctx, api.ApplyRequest{Edits: patch.Edits})
	if err != nil {
		a.Warn("it is unknown what else %s would break: %v", deny, err)
		return
	}

	denied, _ := cli.Denials(p.Denies)
	others := slices.DeleteFunc(slices.Concat(p.Breaks, denied), func(row api.PreviewRow) bool {
		return slices.ContainsFunc(list, func(al alert.Alert) bool { return hasCall(&al, row.Edge) })
	})
	if len(others) > 0 {
		fmt.Fprintf(a.Out, "\n%s would also block\n", deny)
		cli.PrintRows(a.View(a.Out), "breaks", others)
	}
}

// hasCall reports whether an alert is about an observed call. One to an outside host is the alert's only under its name.
func hasCall(al *alert.Alert, call api.Edge) bool {
	return al.Details != nil && slices.ContainsFunc(al.Details.Edges, func(e alert.Edge) bool {
		sameClient := call.Client == cmp.Or(e.Client, al.Client.Service) ||
			slices.ContainsFunc(e.Clients.List(), func(addr netip.Addr) bool { return addr.String() == call.Client })
		sameServer := call.Server == e.Server
		if len(call.Names) > 0 {
			sameServer = !slices.ContainsFunc(call.Names, func(name string) bool { return name != e.Name })
		}
		return sameClient && sameServer && e.Protocol.String() == call.Protocol && e.Port == call.Port
	})
}
