package alertcmd

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// addEffects adds what the first commands that allow and deny an alert would do.
func (a *app) addEffects(ctx context.Context, al *ShownAlert) {
	choices := al.Choices()
	if len(choices) == 0 {
		return
	}
	id, subjects := ownID(&al.Alert), choices[0]

	change, err := a.RawClient().AlertChange(ctx, api.AlertChangeRequest{ID: id, Allow: true, Servers: subjects})
	if err == nil && len(change.Rules) > 0 {
		al.WouldAdd = &api.AlertChange{Rules: change.Rules, Learn: change.Learn, Notes: change.Notes, Effect: change.Effect}
	}

	if len(callsOf(&al.Alert)) > 0 {
		al.AlsoBlocks = a.otherBreaks(ctx, &al.Alert, subjects)
	}
	if i := slices.IndexFunc(al.Details.Advice, hasPurpose(advice.Deny)); i >= 0 && !al.Details.Undeniable {
		al.Details.Advice[i].MayBlock = callsOfRows(al.AlsoBlocks)
	}
}

// otherBreaks returns the observed calls that denying some subjects of an alert would stop besides its own. For example, a
// rule for an address also stops the names that lead to it.
func (a *app) otherBreaks(ctx context.Context, al *alert.Alert, subjects []string) []api.PreviewRow {
	intent := api.PatchRequest{Deny: true, Alert: ownID(al), Subjects: subjects}
	patch, err := a.Patch(ctx, intent)
	if err != nil || len(patch.Edits) == 0 { // no policy can deny it, or one does already
		return nil
	}
	p, err := a.RawClient().Preview(ctx, change.PreviewOf(&intent, &patch))
	if err != nil {
		a.Warn("it is unknown what else denying the alert %s would break: %v", al.ID, err)
		return nil
	}

	denied, _ := cli.Denials(p.Denies)
	return slices.DeleteFunc(slices.Concat(p.Breaks, denied), func(row api.PreviewRow) bool { return hasCall(al, row.Edge) })
}

// callsOfRows returns the calls of a preview. One to an outside host counts under each of its names.
func callsOfRows(rows []api.PreviewRow) (calls []advice.Call) {
	for _, row := range rows {
		servers := row.Names
		if len(servers) == 0 {
			servers = []string{row.Server}
		}
		for _, server := range servers {
			calls = append(calls, advice.Call{Client: row.Client, Server: server, Protocol: row.Protocol, Port: row.Port})
		}
	}
	return calls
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
