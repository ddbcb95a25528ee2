package patch

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A host can be reached under its addresses, and under the names that lead to it. Two sources know those: the recorded
// calls, and the DNS responses that the client has received.

type resolutionKey struct {
	client  identity.Service
	pattern string
}

// resolutions returns what the service of a client, which may be nil, knows about the hosts that match a pattern.
func (b *Builder) resolutions(client *identity.Workload, pattern string) []resolve.Resolution {
	if client == nil || b.source.Resolutions == nil {
		return nil
	}
	key := resolutionKey{client.Service, pattern}
	if _, asked := b.resolved[key]; !asked {
		if b.resolved == nil {
			b.resolved = map[resolutionKey][]resolve.Resolution{}
		}
		b.resolved[key] = b.source.Resolutions(client.Service, pattern)
	}
	return b.resolved[key]
}

// origin is a name that leads to another.
type origin struct {
	name   string
	srv    bool   // by an SRV record, which passes on only the permission to look it up
	reason string // why it may be looked up; set by allowedOrigins
}

// String describes the name to which it leads.
func (o origin) String() string {
	if o.srv {
		return "the target of " + o.name
	}
	return "an alias of " + o.name
}

// origins returns the other names that have led a client, which may be nil, to a name like the pattern.
func (b *Builder) origins(client *identity.Workload, pattern string) (out []origin) {
	if client == nil {
		return nil
	}
	pattern = strings.ToLower(strings.TrimSuffix(pattern, "."))
	matches := func(name string) bool { return policy.MatchesName(pattern, name) }
	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		if e.Client.Service == client.Service && e.Server.Name != "" && slices.ContainsFunc(e.NameList(), matches) {
			out = append(out, origin{name: e.Server.Name})
		}
	}
	for _, r := range b.resolutions(client, pattern) {
		out = append(out, origin{name: r.Asked, srv: r.SRV})
	}

	out = slices.DeleteFunc(out, func(o origin) bool { return matches(o.name) })
	slices.SortFunc(out, func(a, b origin) int { return cmp.Or(cmp.Compare(a.name, b.name), ordered.CompareBool(a.srv, b.srv)) })
	return slices.CompactFunc(out, func(a, b origin) bool { return a.name == b.name })
}

// allowedOrigins returns the origins that a client with restricted lookups may look up after the edits so far.
func (b *Builder) allowedOrigins(client *identity.Workload, pattern string) (out []origin) {
	rules := effect.Permanent(b.Writer.Result()).LookupsIn(b.Writer.View, client)
	if !rules.Restricted() || pattern == policy.EveryName {
		return nil
	}
	for _, o := range b.origins(client, pattern) {
		var allowed bool
		allowed, o.reason = rules.Decide(o.name)
		if allowed {
			out = append(out, o)
		}
	}
	return out
}

// otherNames returns the further names under which a client knows the addresses of a name. They are current if a running
// workload has a response for it.
func (b *Builder) otherNames(client *identity.Workload, pattern string) (names []string, current bool) {
	for _, r := range b.resolutions(client, pattern) {
		if r.Addr.IsValid() && !r.Replaced {
			names, current = append(names, r.Names...), true
		}
	}

	// Recorded calls also have former names, so they count only if no response is known.
	for i := 0; i < len(b.source.Edges) && !current; i++ {
		if e := &b.source.Edges[i]; e.Client.Service == client.Service && e.Server.Name != "" && policy.MatchesName(pattern, e.Server.Name) {
			names = append(names, e.NameList()...)
		}
	}
	return slices.DeleteFunc(ordered.Union(names), func(name string) bool { return policy.MatchesName(pattern, name) }), current
}

// checkAliases reports a denied call to a name that still passes, because an allowed name leads to it, or has its address.
func (b *Builder) checkAliases(c permit.Call) {
	if c.Client.Workload == nil || c.Server.Peer.DNSName == "" {
		return
	}
	rules := b.Writer.Result().At(b.source.Now).LookupsIn(b.Writer.View, c.Client.Workload)
	byName := func(name string) permit.Call {
		other := c // with the same addresses, because a rule for others does not let it pass
		other.Server.Peer.DNSName = name
		return other
	}
	report := func(name, finding, relation string) {
		other := byName(name)
		if len(other.Addrs) == 0 { // the target of an alias may never have been called under its own name
			other.Addrs = b.addrsOf(c.Client.Workload, name)
		}
		if b.Writer.DeniesKnownAddrs(other) {
			finding = "is blocked now, but would pass at a new address"
		}
		b.Obstaclef("%s %s: it %s, which policy allows; to deny that name: %s", c, finding, relation, command.Deny(other.Named()))
	}

	for _, o := range b.origins(c.Client.Workload, c.Server.Peer.DNSName) {
		if resolves, _ := rules.Decide(o.name); resolves && !o.srv && b.Writer.Passes(byName(o.name)) {
			report(o.name, "still passes", "is "+o.String())
			return
		}
	}
	if !effect.MayLookUpAny(rules, c.Server.Peer.DNSName) {
		return
	}
	names, current := b.otherNames(c.Client.Workload, c.Server.Peer.DNSName)
	finding, relation := "still passes", "has the address of "
	if !current {
		finding, relation = "may still pass", "has been an alias of "
	}
	for _, name := range names {
		if b.Writer.Passes(byName(name)) {
			report(name, finding, relation+name)
		}
	}
}

// addrsOf returns the addresses of the outside hosts whose name matches a pattern. A denial must cover all that are known.
// A permission is of use only for the current ones.
func (b *Builder) addrsOf(client *identity.Workload, pattern string) (out []netip.Addr) {
	for _, r := range b.resolutions(client, pattern) {
		if r.Addr.IsValid() && (b.request.Deny || !r.Replaced) {
			out = append(out, r.Addr)
		}
	}
	if len(out) > 0 && !b.request.Deny {
		return ordered.Addrs(out)
	}

	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		if e.Server.Kind == identity.World && e.Server.Name != "" && policy.MatchesName(pattern, e.Server.Name) {
			for _, seen := range e.Addrs.Items {
				out = append(out, seen.What)
			}
		}
	}
	return ordered.Addrs(out)
}

// noteSharedAddress names the other recorded calls that stop if the address of a call's server is denied in its place.
func (b *Builder) noteSharedAddress(c permit.Call) {
	if len(c.Addrs) != 1 || c.Client.Workload == nil {
		return
	}
	var others []string
	for i := range b.source.Edges {
		e := &b.source.Edges[i]
		hasAddress := slices.ContainsFunc(e.Addrs.Items, func(a flow.Seen[netip.Addr]) bool { return a.What == c.Addrs[0] })
		if hasAddress && isOnPort(c, e) && includes(c.Client, e.Client) && !includes(c.Server, e.Server) && e.Passed() > 0 {
			others = append(others, e.Server.String())
		}
	}
	if len(others) > 0 {
		b.Notef("denying %s also breaks the calls to %s", c.Addrs[0], strings.Join(ordered.Union(others), ", "))
	}
}
