package record_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/internal/node"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var (
	noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	web  = netip.MustParseAddr("10.88.0.2")
	db   = netip.MustParseAddr("10.88.0.3")
)

// rig is a node with the pods shop/web-1 and shop/db-1, whose rules are always the desired ones.
type rig struct {
	*node.Node
	t      testing.TB
	dir    string
	now    time.Time
	limits config.History
	open   []flow.Record // of db-1
	found  []flow.Record // in the sets of db-1 at a start
	losses uint64
	age    time.Duration // of the latest change of rules

	defaultMode policy.Mode
	removal     *downtime.Order // that a starting daemon finds
}

func newRig(t testing.TB, edits ...func(*rig)) *rig {
	r := &rig{t: t, dir: t.TempDir(), now: noon, limits: config.Default().History, defaultMode: policy.Enforce}
	for _, edit := range edits {
		edit(r)
	}
	r.start()
	return r
}

// start starts a daemon. An earlier one ends as if it were killed.
func (r *rig) start() {
	if r.Node != nil {
		r.must(r.Store.Close())
	}
	r.Node = nodetest.Create(r.t, r.dir, func() time.Time { return r.now }, func(c *config.Config) {
		c.Node, c.History, c.DefaultMode = "node-1", r.limits, r.defaultMode
	})
	r.pod("shop", "web", "web-1", web)
	r.pod("shop", "db", "db-1", db)
	r.History.Connect(record.Hooks{Rules: r.rules, Identify: r.Observer.OpenCalls, Open: func(id string) ([]flow.Record, bool) {
		if id != "db-1" {
			return nil, true
		}
		for i := range r.open {
			r.open[i].Time = r.now
		}
		return r.open, true
	}})
	if r.removal != nil {
		r.History.RulesRemoved(*r.removal)
	}
	r.must(r.Restore())
	for _, found := range r.found {
		r.Observer.HandleRecord("db-1", found)
	}
	r.History.Flush(false)
}

func (r *rig) pod(namespace, app, name string, addr netip.Addr) {
	r.Index.Upsert(identity.Workload{
		ID: name, Namespace: namespace, Name: name, Labels: identity.Labels{"app": app}, Addrs: []netip.Addr{addr},
		Service: identity.Service{Namespace: namespace, Name: app}, Local: true, Source: identity.SourceCNI, Since: noon.Add(-time.Hour),
	})
}

func (r *rig) rules(id string) (dataplane.Confirmed, bool) {
	s := r.Desired.Snapshot()
	w := s.View.Workload(id)
	if w == nil {
		return dataplane.Confirmed{}, false
	}
	return dataplane.Confirmed{Policies: s.SetOf(id), Mode: s.ModeOf(resolve.PodPeer(w)), Quarantined: s.Quarantines[id] != nil, Losses: r.losses, Age: r.age}, true
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// at sets the clock to some seconds after noon.
func (r *rig) at(seconds int) *rig {
	r.now = noon.Add(time.Duration(seconds) * time.Second)
	return r
}

func (r *rig) apply(request api.ApplyRequest) {
	r.t.Helper()
	_, _, err := r.Desired.Apply(r.t.Context(), request, func(*desired.Plan) error { return nil })
	r.must(err)
	r.History.Flush(false)
}

// admit applies a policy for db that allows some ports.
func (r *rig) admit(name string, ports ...int) {
	r.t.Helper()
	var rules []string
	for _, port := range ports {
		rules = append(rules, fmt.Sprintf("{ports: [{port: %d}]}", port))
	}
	r.apply(api.ApplyRequest{Files: []api.File{{Name: name + ".yaml", Data: fmt.Sprintf(`apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: %s, namespace: shop}
spec: {podSelector: {matchLabels: {app: db}}, ingress: [%s]}
`, name, strings.Join(rules, ", "))}}})
}

func (r *rig) mode(service, mode string) {
	r.t.Helper()
	r.apply(api.ApplyRequest{Mode: mode, Services: []string{service}})
}

// unconfirmedMode changes the mode of db. The history learns of the new rules only at the next flush.
func (r *rig) unconfirmedMode(mode string) {
	r.t.Helper()
	_, _, err := r.Desired.Apply(r.t.Context(), api.ApplyRequest{Mode: mode, Services: []string{"shop/db"}}, func(*desired.Plan) error { return nil })
	r.must(err)
}

// packet returns the record of a call to db.
func (r *rig) packet(from netip.Addr, port int, v policy.Verdict) flow.Record {
	event := flow.NewConnection
	if v == policy.Deny {
		event = flow.Denied
	}
	return flow.Record{Time: r.now, Workload: "db-1", Event: event, Direction: policy.Ingress,
		Client: from, Server: db, Protocol: identity.TCP, Port: uint16(port), Verdict: v, Count: 1}
}

func (r *rig) call(port int, v policy.Verdict) {
	r.Observer.HandleRecord("db-1", r.packet(web, port, v))
}

// add passes a record only to the history, which is much faster.
func (r *rig) add(records ...flow.Record) {
	for _, c := range r.Observer.OpenCalls(records[0].Workload, records) {
		r.History.Add(&c)
	}
}

// read returns all pages from noon on.
func (r *rig) read(q api.RecordQuery) (all api.Records) {
	r.t.Helper()
	q.Since = cmp.Or(q.Since, noon.Add(time.Millisecond))
	for more := true; more; more = !q.Page.IsZero() {
		page, err := r.Query.Records(r.t.Context(), q)
		r.must(err)
		all.Calls, all.Changes = append(all.Calls, page.Calls...), append(all.Changes, page.Changes...)
		all.Protection, all.Gaps = append(all.Protection, page.Protection...), append(all.Gaps, page.Gaps...)
		q.Page = page.Next
	}
	return all
}

// want compares the rows of a kind that concern db, followed by the gaps.
func (r *rig) want(kind string, want ...string) {
	r.t.Helper()
	all := r.read(api.RecordQuery{Kind: kind, Service: "shop/db"})
	second := func(t time.Time) int { return int(t.Sub(noon).Seconds()) }
	var got []string
	add := func(first, last time.Time, words ...any) {
		got = append(got, fmt.Sprintf("%d-%d %s", second(first), second(last), strings.Join(strings.Fields(fmt.Sprintln(words...)), " ")))
	}

	for _, f := range all.Calls {
		cause := ""
		if !f.ChangedAt.IsZero() {
			cause = fmt.Sprint("since ", second(f.ChangedAt))
		}
		add(f.Time, f.Last, f.Port, f.Verdict, fmt.Sprint("x", f.Count), f.Rule, cause)
	}
	for _, c := range all.Changes {
		if c.Who = ""; kind == api.RecordChanges {
			add(c.Time, c.Time, policyhistory.DescribeChange(c), "widens", len(c.Widened))
		}
	}
	for _, p := range all.Protection {
		add(p.Time, p.Last, p.Status, p.Mode)
	}
	for _, g := range all.Gaps {
		add(g.Time, g.Last, g.Reason)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("%s:\n%s\nwant:\n%s", kind, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
