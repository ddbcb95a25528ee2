package patch

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// DecideNamed allows or denies a call or a lookup that a user has named, as the request says.
func (b *Builder) DecideNamed(named api.Call) error {
	// A call that was recorded under the address of a pod is that pod's, and not that of the present owner.
	if c, found := b.byPodAddress(named); found && len(decidedEdges(b.source.Edges, []permit.Call{c})) > 0 {
		b.DecideUnknownPod(named)
		return nil
	}
	if named.Protocol != api.ProtocolLookup {
		if !b.request.Deny && (b.refusesVacant(named.Client) || b.refusesVacant(named.Server)) {
			return nil
		}
		calls, err := b.resolve(named)
		if err == nil {
			b.Decide(calls...)
		}
		return err
	}
	client, err := b.end(named.Client)
	if err != nil || client.Workload == nil {
		return cmp.Or[error](err, api.Errorf(api.BadRequest, "%s: not a service", named.Client))
	}
	b.Patch.Services = append(b.Patch.Services, client.String())
	b.decideLookup(client.Workload, named.Server)
	return nil
}

func (b *Builder) decideLookup(client *identity.Workload, name string) {
	subject := fmt.Sprintf("the lookup of %s by %s", name, b.words().Service(client.Service))
	decide := b.Writer.AllowLookup
	if b.request.Deny {
		decide = b.Writer.DenyLookup
	} else if b.request.Future {
		decide = b.Writer.ListLookup
	}
	if b.request.Until.IsZero() {
		if err := decide(client, name); err != nil {
			b.Obstaclef("%s: %v", subject, err)
			return
		}
	}
	if b.request.Deny {
		for _, o := range b.allowedOrigins(client, name) {
			b.Obstaclef("%s still passes: it is %s, which is %s; deny that name", subject, o, o.reason)
		}
		return
	}

	name = strings.ToLower(strings.TrimSuffix(name, "."))
	result := b.Writer.Result().At(b.source.Now)
	active, tried := result.LookupsIn(b.Writer.View, client), result.Promoted().LookupsIn(b.Writer.View, client)
	switch {
	case !effect.MayLookUp(active, name):
		b.Obstaclef("%s stays denied: the names in spec.lookups cannot expire; omit --for", subject)
	case !effect.MayLookUp(tried, name):
		b.Notef("%s: the shadow %s would deny it; to add the name when it is activated: %s",
			subject, tried.Policies[0], command.ListLookups(b.words().Service(client.Service), name))
	case active.Problem != "":
		b.Notef("the lookups of %s are not restricted: %s", b.words().Service(client.Service), active.Problem)
	}
}

// CallAfterLookup returns the call to allow together with a lookup, and notes where its port comes from. That is the likely
// call if it was learned, or else the client's latest learned call to the name. Only without one is the port an assumption.
// A call that was blocked or is held does not count, because a compromised client could choose its port.
func (b *Builder) CallAfterLookup(likely command.Call) command.Call {
	var seen *flow.Edge
	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		isToName := e.Server.Kind == identity.World && e.Server.Name == likely.Server && e.Client.String() == likely.Client
		if !isToName || !e.Allowed() || !e.Protocol.HasPorts() {
			continue
		}
		if e.Protocol.String() == likely.Protocol && e.Port == likely.Port {
			seen = e
			break
		}
		if seen == nil || e.Last.After(seen.Last) {
			seen = e
		}
	}

	other := likely.Shown(b.words().Name)
	other.UnknownPort = true
	if seen == nil {
		b.Notef("a lookup shows no port, and no learned call to %s supplies one, so %d is assumed; for another: %s",
			likely.Server, likely.Port, command.Allow(other))
		return likely
	}
	call := command.Call{Client: likely.Client, Server: likely.Server, Protocol: seen.Protocol.String(), Port: seen.Port}
	b.Notef("a lookup shows no port, so %s is taken from a learned call to %s; for another: %s",
		flow.PortName(seen.Protocol, seen.Port), call.Server, command.Allow(other))
	return call
}
