package sources

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

var addr = netip.MustParseAddr

// enforce is the name of the one service that enforces.
type enforce string

func (e enforce) Enforces(w *identity.Workload) bool { return w.Service.Name == string(e) }

func addPod(index *identity.Index, name, address string) {
	app, _, _ := strings.Cut(name, "-")
	index.Upsert(identity.Workload{ID: name, Namespace: "shop", Name: name, Labels: identity.Labels{"app": app},
		Service: identity.Service{Namespace: "shop", Name: app}, Addrs: []netip.Addr{addr(address)}, Local: true, Source: identity.SourceCNI})
}

func shop() *identity.Index {
	index := identity.NewIndex("a")
	index.SetNode([]netip.Addr{addr("10.1.0.1")})
	addPod(index, "gateway", "10.1.0.2")
	addPod(index, "web", "10.1.0.3")
	addPod(index, "db", "10.1.0.4")
	index.SetServices([]identity.KubeService{{Namespace: "shop", Name: "db", Selector: identity.Labels{"app": "db"},
		Addrs: []netip.Addr{addr("10.96.0.4")}, Ports: []identity.ServicePort{{Protocol: identity.TCP, Port: 80, Target: 80}}}})
	return index
}

// recorded returns the alerts for frames that the gateway sent.
func recorded(view *identity.View, configured bool, destination string, sources ...string) []alert.Alert {
	var judge alert.Judge
	var folder alert.Folder
	for _, source := range sources {
		r := flow.Record{Time: time.Now(), Event: flow.Spoof, Verdict: policy.Alert, Client: addr(source), Server: addr(destination), Protocol: identity.UDP}
		folder.Add(*judge.Judge(alert.Case{Record: r, Workload: view.Workload("gateway"), Client: view.Peer(r.Client), Server: view.Peer(r.Server),
			OwnMAC: true, Configured: configured}), policy.Egress)
	}
	return folder.List()
}

// accept returns the proposed policies.
func accept(t *testing.T, view *identity.View, alerts []alert.Alert) *policy.Set {
	t.Helper()
	grants, err := Propose(&policy.Set{}, view, alerts)
	if err != nil || len(grants) != 1 {
		t.Fatalf("proposed %+v, %v", grants, err)
	}
	list, err := policy.Parse("grant.yaml", []byte(grants[0].YAML))
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.NewSet(list...)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestProtector(t *testing.T) {
	index := shop()
	p := Protector{MACs: func(string) []net.HardwareAddr { return []net.HardwareAddr{{2, 0, 0, 0, 0, 4}} }}
	gateway := index.View().Workload("gateway")
	if got := p.For(index.View(), enforce(""), gateway, false); got == nil || len(got.Addrs)+len(got.MACs) > 0 {
		t.Errorf("nothing enforces: got %+v, want an empty value", got)
	}
	if got := p.For(index.View(), enforce("gateway"), gateway, false); got != nil {
		t.Errorf("the sender enforces: got %+v, want nil", got)
	}
	if got, want := fmt.Sprint(p.For(index.View(), enforce("db"), gateway, false).Addrs), "[10.1.0.4 10.96.0.4 fe80::ff:fe00:4]"; got != want {
		t.Errorf("db enforces: got %s, want %s", got, want)
	}
	for i := range eagerWorkloads {
		before := index.View().Generation
		addPod(index, fmt.Sprint("db-", i), fmt.Sprint("10.1.1.", i))
		if !p.Affected(index.View(), enforce("db"), before) {
			t.Fatal("a new enforcing workload does not update the guards")
		}
	}
	if got := p.For(index.View(), enforce("db"), gateway, false); got != nil {
		t.Errorf("many enforce: got %d addresses before the first foreign frame, want nil", len(got.Addrs))
	}
	if got := p.For(index.View(), enforce("db"), gateway, true); got == nil || len(got.Addrs) != eagerWorkloads+3 {
		t.Errorf("many enforce: got %+v for a workload that is set up as a gateway, want all addresses", got)
	}
	p.AddSender(gateway.Service)
	if got := p.For(index.View(), enforce("db"), gateway, false); got == nil || len(got.Addrs) != eagerWorkloads+3 {
		t.Errorf("many enforce: got %+v after the first foreign frame, want all addresses", got)
	}
}

func TestPropose(t *testing.T) {
	view := shop().View()
	var many []string
	for i := range 200 {
		many = append(many, fmt.Sprint("198.51.100.", i))
	}
	for _, tt := range []struct {
		configured bool
		sources    []string
		want       string // sources, shared addresses, number of notes
	}{
		{false, []string{"198.51.100.7", "2001:db8::7"}, "[198.51.100.7 2001:db8::7] [] 0"},
		{false, many, "[world] [] 0"},
		{true, []string{"10.1.0.200"}, "[] [10.1.0.200] 0"},
		{false, []string{"10.1.0.1", "10.1.0.4", "10.96.0.4"}, "[] [] 3"},
		{true, []string{"10.1.0.4"}, "[] [] 1"},
	} {
		grants, err := Propose(&policy.Set{}, view, recorded(view, tt.configured, "10.1.0.3", tt.sources...))
		if err != nil || len(grants) != 1 || fmt.Sprint(grants[0].Sources, grants[0].Shared, len(grants[0].Notes)) != tt.want {
			t.Errorf("%s: got %+v, %v; want %s", tt.sources[0], grants, err, tt.want)
		}
	}
}

func TestBreaks(t *testing.T) {
	view, none := shop().View(), &policy.Set{}
	for _, tt := range []struct{ source, destination, enforcing, want string }{
		{"198.51.100.7", "10.1.0.3", "db", ""},
		{"198.51.100.7", "10.1.0.3", "gateway", "shop/gateway enforces"},
		{"198.51.100.7", "10.1.0.3", "web", "they reach shop/web"},
		{"198.51.100.7", "10.96.0.4", "db", "they reach shop/db"},
		{"10.1.0.4", "10.1.0.3", "db", "belongs to shop/db"},
		{"198.51.100.7", "239.1.1.1", "db", "multicast"},
		{"198.51.100.7", "10.1.0.1", "db", "a node can forward"},
	} {
		rows := Breaks(view, State{none, enforce("")}, State{none, enforce(tt.enforcing)}, recorded(view, false, tt.destination, tt.source))
		if (len(rows) > 0) != (tt.want != "") || len(rows) > 0 && !strings.Contains(rows[0].Reason, tt.want) {
			t.Errorf("%+v: got %+v", tt, rows)
		}
	}
	alerts := recorded(view, false, "10.1.0.3", "198.51.100.7")
	granted := State{accept(t, view, alerts), enforce("gateway")}
	if rows := Breaks(view, State{none, enforce("")}, granted, alerts); len(rows) != 0 {
		t.Errorf("with a grant: %+v", rows)
	}
	if rows := Breaks(view, granted, State{none, enforce("gateway")}, alerts); len(rows) != 1 {
		t.Errorf("removing the grant: %+v", rows)
	}
}

func TestSharedIdentity(t *testing.T) {
	index, floating := shop(), addr("10.1.0.200")
	set := accept(t, index.View(), recorded(index.View(), true, "10.1.0.3", floating.String()))
	var identities Identities
	for _, step := range []struct {
		name   string
		change func()
		want   string
	}{
		{"granted", func() {}, "shop/gateway"},
		{"the runtime assigns it", func() { addPod(index, "job", floating.String()) }, "shop/job"},
		{"it is free again", func() { index.Withdraw("job", identity.SourceCNI) }, "shop/gateway"},
		{"revoked", func() { set = &policy.Set{} }, floating.String()},
	} {
		step.change()
		identities.Sync(set, index)
		view := index.View()
		usable := slices.Contains(Granted(set, view, view.Workload("gateway")).Shared, floating)
		if got := view.Peer(floating).String(); got != step.want || usable != (step.want == "shop/gateway") {
			t.Errorf("%s: the address is %s, usable by the gateway: %v; want %s", step.name, got, usable, step.want)
		}
	}
}
