package patch

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// DecideNamed allows or denies a call or a lookup that a user has named, as the request says.
func (b *Builder) DecideNamed(named api.Call) error {
	if named.Protocol != api.ProtocolLookup {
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
	subject := fmt.Sprintf("the lookup of %s by %s", name, client.Service)
	decide := b.Writer.AllowLookup
	if b.request.Deny {
		decide = b.Writer.DenyLookup
	}
	if b.request.Until.IsZero() {
		if err := decide(client, name); err != nil {
			b.Obstaclef("%s: %v", subject, err)
			return
		}
	}
	if b.request.Deny {
		rules := effect.Lasting(b.Writer.Result()).LookupsIn(b.Writer.View, client)
		for _, e := range b.aliasing(client, name) {
			if allowed, reason := rules.Decide(e.Server.Name); allowed && rules.Restricted() {
				b.Obstaclef("%s still passes: it is an alias of %s, which is %s; deny that name", subject, e.Server.Name, reason)
			}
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
			subject, tried.Policies[0], command.ListLookups(client.Service.String(), name))
	case active.Problem != "":
		b.Notef("the lookups of %s are not restricted: %s", client.Service, active.Problem)
	}
}

// aliasing returns the edges of a client to other names that have led to a name like the pattern, by a CNAME record.
func (b *Builder) aliasing(client *identity.Workload, pattern string) (out []*flow.Edge) {
	matches := func(name string) bool {
		return policy.MatchesName(strings.ToLower(strings.TrimSuffix(pattern, ".")), name)
	}
	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		isOther := e.Client.Service == client.Service && e.Server.Name != "" && !matches(e.Server.Name)
		if isOther && slices.ContainsFunc(e.NameList(), matches) {
			out = append(out, e)
		}
	}
	return out
}

// checkAliases reports a denied call to a name that still passes, because an allowed name leads to it.
func (b *Builder) checkAliases(c permit.Call) {
	if c.Client.Workload == nil || c.Server.Peer.DNSName == "" {
		return
	}
	for _, e := range b.aliasing(c.Client.Workload, c.Server.Peer.DNSName) {
		other := c
		other.Server.Peer.DNSName, other.Addrs = e.Server.Name, nil
		if b.Writer.Passes(other) {
			b.Obstaclef("%s still passes: it is an alias of %s, which policy allows; to deny that name: %s",
				c, e.Server.Name, command.Deny(other.Named()))
		}
	}
}

// addrsOf returns the recorded addresses of the outside hosts whose name matches a pattern.
func (b *Builder) addrsOf(pattern string) (out []netip.Addr) {
	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		if e.Server.Kind == identity.World && e.Server.Name != "" && policy.MatchesName(pattern, e.Server.Name) {
			for _, seen := range e.Addrs.Items {
				out = append(out, seen.What)
			}
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}
