package patch

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/upstream"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/reasons"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// UpstreamsWithoutRule returns the value of [api.Review.Upstreams].
func UpstreamsWithoutRule(view *identity.View, edges []flow.Edge, evaluate upstream.Evaluator) (out []api.Connection) {
	for _, c := range upstream.WithoutRule(view, edges, evaluate) {
		out = append(out, api.Connection{Client: c.Client.String(), Server: c.Server.String(), Protocol: c.Protocol.String(), Port: c.Port})
	}
	return out
}

// keepUpstreams adds the rules that a DNS server lacks for its upstreams.
func (b *Builder) keepUpstreams(service string) {
	s := b.source.State.WithoutQuarantines().Permanent()
	for _, c := range upstream.WithoutRule(s.View, b.source.Edges, s.World().Judge) {
		if c.Client.String() == service {
			c.Comment = reasons.UpstreamText
			b.Write(b.Writer.Allow, c)
		}
	}
}

// offerTCP notes that an allowed DNS query cannot be repeated over TCP.
func (b *Builder) offerTCP(c permit.Call) {
	if c.Protocol != identity.UDP || c.Port != identity.DNSPort || !c.Until.IsZero() {
		return
	}
	c.Protocol = identity.TCP
	if !b.Writer.Passes(c) {
		b.Notef("a long DNS response is requested again over TCP, which stays denied; to allow it: %s", command.Allow(c.Named()))
	}
}
