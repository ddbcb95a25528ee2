package patch

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/upstream"
)

// UpstreamsWithoutRule returns the value of [api.Review.Upstreams].
func UpstreamsWithoutRule(view *identity.View, edges []flow.Edge, judge upstream.Judge) (out []api.Connection) {
	for _, c := range upstream.WithoutRule(view, edges, judge) {
		out = append(out, api.Connection{Client: c.Client.String(), Server: c.Server.String(), Protocol: c.Protocol.String(), Port: c.Port})
	}
	return out
}

// keepUpstreams adds the rules that a DNS server lacks for its upstreams.
func (b *Builder) keepUpstreams(service string) {
	s := b.source.State.WithoutQuarantines().Lasting()
	for _, c := range upstream.WithoutRule(s.View, b.source.Edges, s.World().Judge) {
		if c.Client.String() == service {
			c.Comment = upstream.Reason
			b.Write(b.Writer.Allow, c)
		}
	}
}
