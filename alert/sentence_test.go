package alert

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// TestFrameSentences checks the reason that is given for each kind of dropped frame.
func TestFrameSentences(t *testing.T) {
	me := shop(t).Find("shop", "evil-1")
	own, other, linkLocal := me.Addrs[0], netip.MustParseAddr("10.1.0.99"), netip.MustParseAddr("fe80::1")
	for _, tt := range []struct {
		name   string
		r      flow.Record
		ownMAC bool
		want   string
	}{
		{"another's MAC", flow.Record{Client: own, EtherType: 0x0800}, false, "sent an IPv4 frame with sender MAC 02:00:00:00:00:09, which is not its own"},
		{"another's address", flow.Record{Client: other, EtherType: 0x0800}, true, "sent an IPv4 frame with sender address 10.1.0.99, which is not its own"},
		{"a router advertisement", flow.Record{Client: linkLocal, EtherType: 0x86dd, Protocol: identity.ICMPv6, Port: 134}, true, "sent a router advertisement, which would make it its neighbours' router"},
		{"a redirect", flow.Record{Client: linkLocal, EtherType: 0x86dd, Protocol: identity.ICMPv6, Port: 137}, true, "sent a redirect, which would divert its neighbours' packets"},
		{"for another's address", flow.Record{Client: linkLocal, EtherType: 0x86dd, Protocol: identity.ICMPv6, Port: 136}, true, "sent a neighbour advertisement for an address or a MAC that is not its own"},
		{"a routing header", flow.Record{Client: linkLocal, EtherType: 0x86dd, Protocol: identity.TCP, Port: 80}, true, "sent an IPv6 frame with a routing header"},
		{"a VLAN tag", flow.Record{EtherType: 0x8100}, true, "sent a VLAN-tagged frame; only IP and ARP may be sent"},
	} {
		tt.r.Event, tt.r.SourceMAC = flow.Spoof, [6]byte{2, 0, 0, 0, 0, 9}
		a := spoof(&Case{Record: tt.r, Workload: me, OwnMAC: tt.ownMAC})
		if !strings.HasPrefix(a.Reason, "shop/evil-1 "+tt.want) || !strings.HasSuffix(a.Reason, "; the guard dropped it") {
			t.Errorf("%s: %s", tt.name, a.Reason)
		}
	}
}

// If a DNS response has expired, the alert reports that instead of a missing rule.
func TestExpiredName(t *testing.T) {
	s := newScene(t, onlyWebMayCallDB)
	s.modes["shop/web"] = policy.Enforce
	c := s.seen(policy.Egress, web, outside, identity.TCP, 443, policy.Deny)
	c.Expired = "api.example.com"
	a := s.judge().Judge(c)
	const reason = "198.51.100.7 on TCP/443 and was blocked: policy allows the address only as api.example.com"
	if a.Severity != Low || !strings.Contains(a.Reason, reason) || strings.Contains(a.Advice, "add to") {
		t.Errorf("%s %s; %s", a.Severity, a.Reason, a.Advice)
	}
	if a.Server.Name != "" || !strings.Contains(a.Advice, "bulkhead allow") {
		t.Errorf("got the name %q and the advice %q, want a command that allows the address", a.Server.Name, a.Advice)
	}
}

// A label cannot inject a rule into the YAML of the advice, and a name cannot inject a shell
// command.
func TestAdviceQuotesInput(t *testing.T) {
	s := newScene(t, onlyWebMayCallDB)
	s.modes["shop/db"] = policy.Enforce
	c := s.seen(policy.Ingress, evil, db, identity.TCP, 22, policy.Deny)
	w := *c.Client.Workload
	w.Labels = identity.Labels{"app": "a}}}], ports: []}\n- {from: []"}
	w.Service.Name, w.Name = w.Labels["app"], "x;\x1b[2J$(reboot)"
	c.Client.Workload, c.Sighting.Key.Client.Service = &w, w.Service
	a := s.judge().Judge(c)
	_, rule, _ := strings.Cut(a.Advice, ": - ")
	_, err := policy.Parse("advice", []byte("apiVersion: bulkhead.dev/v1alpha1\nkind: Policy\nmetadata: {name: more, namespace: shop}\nspec:\n  podSelector: {}\n  ingress:\n  - "+rule+"\n"))
	if err == nil || !strings.Contains(err.Error(), "of label \"app\": a valid label") { // the label was parsed as a single value
		t.Errorf("%v\n%s", err, a.Advice)
	}
	if strings.ContainsAny(a.Reason, "\n\x1b") {
		t.Errorf("reason %q", a.Reason)
	}
}

// The advice gives the allow command before the equivalent YAML rule, which is harder for new
// users.
func TestAdviceBeginsWithTheCommand(t *testing.T) {
	a := Alert{Kind: DeniedBy, ID: "jwvnch", Advice: "if this is expected, add to ingress of policy shop/db: …", Details: &Details{}}
	if got, want := a.forDelivery().Advice, "if this is expected: bulkhead allow jwvnch, or add to ingress of policy shop/db: …"; got != want {
		t.Errorf("advice %q, want %q", got, want)
	}
	a.Advice = "in other words"
	a.Fix = "extend policy shop/db"
	if got, want := a.forDelivery().Advice, "if this is expected: bulkhead allow jwvnch, or extend policy shop/db"; got != want {
		t.Errorf("advice %q, want %q", got, want)
	}
	for _, kind := range []Kind{Shadow, NewDestination} { // the allow command does not support these kinds
		a := Alert{Kind: kind, ID: "jwvnch", Advice: "if this is expected, allow it in the shadow", Details: &Details{Edges: make([]Edge, 2)}}
		if got := a.forDelivery().Advice; got != a.Advice {
			t.Errorf("%s: advice %q, want %q", kind, got, a.Advice)
		}
	}
}

// The advice names the change that denied a connection and how to undo it, whichever node saw it.
// Connections that still pass are not described as blocked.
func TestAdviceNamesTheChange(t *testing.T) {
	const onN1, onN2 = "a change made on n1 (to undo it and what came after, on n1: 6)", "a change made on n1 (to undo it and what came after, on n2: 9)"
	for _, tt := range []struct {
		name    string
		verdict policy.Verdict
		until   []string
		want    string
	}{
		{"stopped", policy.Deny, []string{onN1}, "passed until " + onN1 + "; "},
		{"let through", policy.Alert, []string{onN1}, "reported since " + onN1 + "; "},
		{"seen by two nodes", policy.Deny, []string{onN1, onN2}, "passed until " + onN1 + "; "},
		{"one of two", policy.Alert, []string{onN1, ""}, "1 of them reported since " + onN1 + "; "},
		{"it never passed", policy.Deny, []string{"", ""}, "if these are expected"},
	} {
		a := Alert{Kind: DeniedBy, Verdict: tt.verdict, Advice: "narrow it", Details: &Details{}}
		for _, until := range tt.until {
			a.Details.Edges = append(a.Details.Edges, Edge{Until: until})
		}
		if got := a.forDelivery().Advice; !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: advice %q, want it to begin with %q", tt.name, got, tt.want)
		}
	}
}
