package patch

import (
	"cmp"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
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

// allowLookups lets the clients of calls to DNS names resolve them. A new dnsName rule does that already, but a call
// that an address rule allows gets none.
func (b *Builder) allowLookups(calls []permit.Call) {
	for _, c := range calls {
		if c.Client.Workload != nil && c.Server.Peer.DNSName != "" {
			b.decideLookup(c.Client.Workload, c.Server.Peer.DNSName)
		}
	}
}

func (b *Builder) decideLookup(client *identity.Workload, name string) {
	subject := fmt.Sprintf("the lookup of %s by %s", name, client.Service)
	if b.request.Until.IsZero() {
		if err := b.Writer.SetLookup(client, name, !b.request.Deny); err != nil {
			b.Obstaclef("%s: %v", subject, err)
			return
		}
	}
	if b.request.Deny {
		return
	}

	result := b.Writer.Result().At(b.source.Now)
	active, tried := result.Lookups(client), result.Promoted().Lookups(client)
	if allowed, _ := active.Decide(name); !allowed {
		b.Obstaclef("%s stays denied: the names in spec.lookups cannot expire; omit --for", subject)
	} else if allowed, _ := tried.Decide(name); !allowed {
		b.Notef("%s: a shadow would deny it; add the name to spec.lookups.names of %s", subject, tried.Policies[0])
	}
}
