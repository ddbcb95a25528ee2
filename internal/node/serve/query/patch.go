package query

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/detect/alerting"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Patch returns the edits for an intent. It changes nothing.
func (q *Service) Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	ev := q.Observer.Evidence(ctx)
	source := q.patchSource()
	source.Edges = ev.WithDeclared()
	source.Services = q.directoryOf(ctx, source.State.View, ev)
	source.Resolutions = func(client identity.Service, pattern string) []resolve.Resolution {
		return q.resolutions(ctx, source.State.View, client, pattern)
	}
	source.HostsEntry = q.hostsEntry(ctx)
	expected := q.assumeReleases(&source, &r)
	b, err := patch.New(source, &r)
	if err != nil {
		return api.Patch{}, err
	}

	b.TrySeparately(nil)
	for _, service := range r.Accepted {
		b.Accept(service, q.Observer.AcceptedWithoutRule(ev, service))
	}
	if r.Handover != "" {
		for _, gap := range ev.GapsIn("") {
			b.Obstaclef("calls may be missing: %s", gap)
		}
	}
	if len(r.Routes) > 0 {
		err = q.patchRoutes(ctx, b, r.Routes)
	}
	if len(r.CloseNode) > 0 && err == nil {
		err = q.closeNodes(ctx, b, source, r.CloseNode)
	}
	if r.Alert != "" && err == nil {
		q.selectOutsideClients(b, &r)
		err = q.patchAlert(b, &r, b.Decide)
	}
	if err != nil {
		return api.Patch{}, err
	}
	if !r.Deny && q.Config.Kubernetes != nil {
		q.checkOtherEngines(ctx, b, source.State)
	}
	return q.finishPatch(b, &r, expected)
}

// checkOtherEngines reports the calls that stay denied because another engine enforces the NetworkPolicies too.
func (q *Service) checkOtherEngines(ctx context.Context, b *patch.Builder, current *state.State) {
	after := current.WithSet(b.Writer.Result())
	peer := func(end permit.End) identity.Peer {
		if end.Workload != nil {
			return resolve.PodPeer(end.Workload)
		}
		if known, err := resolve.All(directory.OfView(after.View), end.String()); err == nil {
			return known[0]
		}
		return identity.Peer{Addr: directory.SomeWorld}
	}

	for _, c := range b.Decided() {
		x := api.Explanation{}
		q.explainOtherEngines(ctx, &x, after, policy.Connection{Client: peer(c.Client), Server: peer(c.Server), Protocol: c.Protocol, Port: c.Port})
		for i, engine := range x.OtherEngines {
			if engine.Assumed {
				b.Notef("%s: %s", c, x.Notes[i])
			} else {
				b.Obstaclef("%s: %s", c, x.Notes[i])
			}
		}
	}
}

func (q *Service) patchSource() patch.Source {
	c := q.Config.Cluster
	signed := c != nil && (c.Unsigned == config.UnsignedRefuse || c.Unsigned == config.UnsignedAlert)
	return patch.Source{State: q.Desired.Snapshot().At(q.Index.View()), Owners: q.Index, Now: q.Now(), Signed: signed}
}

func (q *Service) selectAlerts(r *api.PatchRequest, subjects []string) ([]alert.Alert, error) {
	if r.Deny {
		return q.Alerting.Select(r.Alert, subjects)
	}
	return q.Alerting.SelectToAllow(r.Alert, subjects)
}

// selectOutsideClients makes an ID without subjects stand for all outside clients of its alert, which the user has to
// confirm. With subjects, it notes the clients that they leave out.
func (q *Service) selectOutsideClients(b *patch.Builder, r *api.PatchRequest) {
	whole, _ := q.selectAlerts(r, nil) // patchAlert reports the errors
	clients := outsideClients(whole)
	if len(clients) < 2 {
		return
	}

	if len(r.Subjects) == 0 {
		for i := range whole {
			r.Subjects = ordered.Union(r.Subjects, whole[i].Subjects(), clients)
		}
		return
	}

	selected, _ := q.selectAlerts(r, r.Subjects)
	if rest := sets.New(clients...).Delete(outsideClients(selected)...); len(rest) > 0 {
		const maxNamed = 5
		b.Notef("nothing changes for the other outside clients of the alert: %s", count.List(sets.List(rest), maxNamed))
	}
}

// outsideClients returns the subject of each outside client of some alerts.
func outsideClients(list []alert.Alert) (subjects []string) {
	for i := range list {
		for _, e := range alerting.EdgesOf(&list[i]) {
			for _, addr := range e.Clients.List() {
				subjects = append(subjects, "from:"+addr.String())
			}
		}
	}
	return ordered.Union(subjects)
}

// patchAlert passes the calls of an alert to write, which reports whether it succeeded, and adds what needs no rule.
func (q *Service) patchAlert(b *patch.Builder, r *api.PatchRequest, write func(...permit.Call) bool) error {
	list, err := q.selectAlerts(r, r.Subjects)
	if err != nil {
		return err
	}

	found := false
	known := q.callsToNames(list)
	for i := range list {
		a := &list[i]
		b.Patch.Subjects = append(b.Patch.Subjects, a.Subjects()...)
		if a.Kind == alert.DeniedLookup && a.Server.Name != "" {
			found = true
			patchLookup(b, r, a)
		}
		for _, e := range alerting.EdgesOf(a) {
			found = true
			if len(r.Subjects) == 0 && isDueToQuarantine(a, e) {
				continue
			}
			for _, e := range alerting.WithAddresses(known, a, e) {
				q.patchEdge(b, r, a, e, write)
			}
		}
	}
	b.Patch.Subjects = ordered.Union(b.Patch.Subjects, r.Subjects)

	// Changes of the network setup and grants of addresses cannot expire.
	if !r.Deny && r.Until.IsZero() {
		for _, a := range list {
			for _, change := range a.Details.Changes {
				b.Patch.Learn = append(b.Patch.Learn, "in "+a.Client.Service+": "+change)
			}
		}
		if err := grant(b, list); err != nil {
			return err
		}
	}
	if !found && len(b.Patch.Edits)+len(b.Patch.Learn)+len(b.Patch.Notes) == 0 {
		return api.Errorf(api.BadRequest, "alert %s has no connection that a policy could allow or deny", r.Alert)
	}
	return nil
}

// isDueToQuarantine reports whether an alert has an edge only because its own quarantine blocked that.
func isDueToQuarantine(a *alert.Alert, e alert.Edge) bool {
	precedes := func(r alert.Response) bool {
		isQuarantine := !r.QuarantineUntil.IsZero() || !r.Until.IsZero()
		return isQuarantine && r.Time.Before(e.First)
	}
	return e.Quarantined && slices.ContainsFunc(a.Details.Responses, precedes)
}

func (q *Service) patchEdge(b *patch.Builder, r *api.PatchRequest, a *alert.Alert, e alert.Edge, write func(...permit.Call) bool) {
	view := b.Writer.View
	words := directory.WordsOf(view)
	name := fmt.Sprintf("%s → %s %s/%d", words.Name(alerting.ClientOf(a, e)), words.Name(e.Server), e.Protocol, e.Port)
	c, err := q.connectionOf(view, a, e)
	if err != nil {
		b.Obstaclef("%s: %v", name, err)
		return
	}
	if client := alerting.ClientOf(a, e); isUnknownPod(b, client, e.Last) || isUnknownPod(b, e.Server, e.Last) {
		b.DecideUnknownPod(api.Call{Connection: api.Connection{Client: client, Server: e.Server, Protocol: e.Protocol.String(), Port: e.Port}})
		return
	}
	if e.NameMissed && !r.Deny {
		b.Notef("%s: the client may have looked this address up while the daemon was down; a rule for it does not follow the name", name)
	}
	named := permit.CallsOf(view, c)
	calls := slices.Clone(named)                              // write completes them
	if r.Deny && addressDecides(b.Writer.Result(), view, c) { // only Allow rules may have names
		c = withoutNames(c)
		calls = permit.CallsOf(view, c)
	}
	if len(calls) == 0 {
		b.Obstaclef("%s: no backend is known behind that port", name)
		return
	}

	before := b.Writer.Result()
	if !write(calls...) {
		return
	}
	b.Cover(named...) // the edge is recorded under its name

	// The rules are for services and names. The connection itself also has addresses, which other rules may decide.
	d := b.Writer.Result().At(q.Now()).Evaluate(view, c)
	switch {
	case !r.Deny && d.Egress.Verdict != policy.Allow:
		b.Obstaclef("%s stays denied: %s", name, d.Egress.Reason)
	case !r.Deny && d.Ingress.Verdict != policy.Allow:
		b.Obstaclef("%s stays denied: %s", name, d.Ingress.Reason)
	case before != b.Writer.Result() || b.Writer.Set.At(q.Now()).Evaluate(view, c).Verdict != d.Verdict:
	case r.Deny && d.Verdict == policy.Allow: // write has named the rule in the way
	case r.Deny:
		b.Notef("%s: policy denies it already", name)
	case e.Verdict == policy.Allow:
		b.Patch.Learn = append(b.Patch.Learn, name)
	default:
		b.Notef("%s: the active policies allow it already", name)
	}
}

// isUnknownPod reports whether an end of an alert is the address of a pod, whose present owner did not run at the time.
func isUnknownPod(b *patch.Builder, end string, at time.Time) bool {
	addr, err := netip.ParseAddr(end)
	if err != nil || !b.IsPodAddress(addr) {
		return false
	}
	owner := b.Writer.View.Owner(addr)
	return owner == nil || owner.Since.After(at)
}

// patchLookup decides the name in an alert about a lookup. Scripts rely on it to allow a call too, although a lookup has no
// port. The alert therefore suggests another command, which allows only the lookup.
func patchLookup(b *patch.Builder, r *api.PatchRequest, a *alert.Alert) {
	call := api.Call{Connection: api.Connection{Client: a.Client.Service, Server: a.Server.Name, Protocol: api.ProtocolLookup}}
	if likely := a.LookupCall(); likely.Port != 0 && !r.Deny {
		next := b.CallAfterLookup(likely)
		call.Protocol, call.Port = next.Protocol, next.Port
	}
	if err := b.DecideNamed(call); err != nil {
		b.Obstaclef("%s: %v", a.Server.Name, err)
	}
}

// addressDecides reports whether a connection is allowed, or meets a Deny rule, regardless of the names of its server.
func addressDecides(set *policy.Set, view *identity.View, c policy.Connection) bool {
	d := set.EvaluateSide(view, withoutNames(c), policy.Egress)
	return d.Verdict == policy.Allow || d.Rule != ""
}

func withoutNames(c policy.Connection) policy.Connection {
	c.Names = nil
	return c
}

// connectionOf returns a connection between current peers that stands for the edge of an alert.
func (q *Service) connectionOf(view *identity.View, a *alert.Alert, e alert.Edge) (policy.Connection, error) {
	client := alerting.ClientOf(a, e)
	for _, end := range []string{client, e.Server} {
		addr, err := netip.ParseAddr(end)
		if err != nil {
			continue
		}
		if w := q.Index.LastOwner(addr, e.Last); w != nil {
			return policy.Connection{}, fmt.Errorf("%s was the address of %s/%s, which has terminated; "+
				"a rule for it would apply to its next owner", addr, w.Namespace, w.Name)
		}
	}

	clients, err := alerting.Peers(view, client, 0)
	if err != nil {
		return policy.Connection{}, fmt.Errorf("%s is no longer known; write the rule by hand", directory.WordsOf(view).Name(client))
	}
	servers, err := alerting.Peers(view, e.Server, e.Port)
	if err != nil {
		return policy.Connection{}, fmt.Errorf("%s is no longer known; write the rule by hand", directory.WordsOf(view).Name(e.Server))
	}

	// "node" and "dns" are those of the other end.
	c := alerting.ConnectionOf(clients[0], servers[0], e)
	c.Server = resolve.OwnResolver(view, c.Client.Workload, c.Server)
	if c.Server.Kind == identity.Resolver && view.Owner(c.Server.Addr) != nil {
		c.Server = view.Peer(c.Server.Addr) // the client has moved to a resolver in a workload, which rules name by its service
	}
	if own := view.NodeOf(c.Client.Workload); c.Server.Kind == identity.Node && len(own) > 0 {
		c.Server.Addr = cmp.Or(resolve.APIServerAt(view, view.NodeNameOf(c.Client.Workload), c.Protocol, c.Port), own[0])
	}
	if own := view.NodeOf(c.Server.Workload); c.Client.Kind == identity.Node && len(own) > 0 {
		c.Client.Addr = own[0]
	}
	return c, nil
}
