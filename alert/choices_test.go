package alert

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// adviceOf returns a line for each suggested command of an alert, with its purpose and its calls.
func adviceOf(a Alert) (lines []string) {
	for _, x := range a.Details.Advice {
		line := fmt.Sprintf("%s: %s", x.Purpose, strings.TrimPrefix(x.Command, "bulkhead "))
		for _, c := range x.Calls {
			line += fmt.Sprintf(" [%s %s %s/%d]", c.Client, c.Server, c.Protocol, c.Port)
		}
		lines = append(lines, line)
	}
	return lines
}

// restored returns an alert as the next daemon reads it.
func restored(t *testing.T, a Alert) (out Alert) {
	t.Helper()
	data, err := json.Marshal(a)
	if err == nil {
		err = json.Unmarshal(data, &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestAdviceOfCalls(t *testing.T) {
	friend, stranger := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("198.51.100.7")
	web, world := Party{Service: "shop/web"}, Party{Service: "world", Addr: friend}
	db := Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432}
	fenced := Edge{Server: "shop/vault", Protocol: identity.TCP, Port: 8200, DeniedByRule: true}
	missed := Edge{Server: "203.0.113.9", Protocol: identity.TCP, Port: 443, NameMissed: true}
	visited := Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432, Clients: addressesOf(friend, stranger)}
	probed := Edge{Server: "shop/db", Protocol: identity.TCP, Port: 22, Clients: addressesOf(stranger)}
	container := Edge{Server: "default/shop-db", DisplayName: "shop/db", Protocol: identity.TCP, Port: 5432}
	const dbCall = " [shop/web shop/db TCP/5432]"
	allowDB, denyDB := "allow: allow abc shop/db:TCP/5432"+dbCall, "deny: deny abc shop/db:TCP/5432"+dbCall

	for name, tt := range map[string]struct {
		client  Party
		details Details
		want    []string
	}{
		"plain":           {web, Details{Edges: []Edge{db}}, []string{allowDB, denyDB}},
		"outage":          {web, Details{Edges: []Edge{db}, Cause: "a change"}, []string{allowDB}},
		"Deny rule":       {web, Details{Edges: []Edge{fenced}}, nil},
		"partly a rule":   {web, Details{Edges: []Edge{fenced, db}}, []string{"inspect: alerts show abc", allowDB, denyDB}},
		"missed name":     {web, Details{Edges: []Edge{missed}}, nil},
		"partly a lookup": {web, Details{Edges: []Edge{missed, db}}, []string{allowDB, denyDB}},
		"incident": {web, Details{Edges: []Edge{db}, BeginsIncident: true}, []string{
			"allow: allow abc shop/db:TCP/5432 from:shop/web" + dbCall, "deny: deny abc shop/db:TCP/5432 from:shop/web" + dbCall,
		}},
		"container": {web, Details{Edges: []Edge{container}, Cause: "a change"}, []string{
			"allow: allow abc shop/db:TCP/5432 [shop/web default/shop-db TCP/5432]",
		}},
		"outside clients": {world, Details{Edges: []Edge{visited, probed}, Cause: "a change"}, []string{
			"allow: allow abc shop/db:TCP/5432 from:192.0.2.1 [192.0.2.1 shop/db TCP/5432]",
			"allow: allow abc shop/db:TCP/5432 shop/db:TCP/22 from:198.51.100.7 [198.51.100.7 shop/db TCP/5432] [198.51.100.7 shop/db TCP/22]",
		}},
	} {
		a := restored(t, Alert{ID: "abc", Kind: DeniedBy, Client: tt.client, Fix: "add a rule", Details: &tt.details}).forDelivery()
		if got := adviceOf(a); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if text := fmt.Sprint(a.Advice, a.Details.Commands); strings.Contains(text, missed.Server) || strings.Contains(text, fenced.Server) {
			t.Errorf("%s: got %q, want no command for a call that it cannot allow", name, text)
		}
	}
}

func TestSubjectSelectsOneClientOfAnIncident(t *testing.T) {
	db := Edge{Server: "shop/db", Protocol: identity.TCP, Port: 5432}
	for client, want := range map[string]int{"shop/web": 1, "shop/evil": 0} {
		a := Alert{Kind: DeniedBy, Client: Party{Service: client}, Details: &Details{Edges: []Edge{db}}}
		if got := a.Only("shop/db:TCP/5432", "from:shop/web").Details.Edges; len(got) != want {
			t.Errorf("%s: got the edges %+v, want %d", client, got, want)
		}
	}
}

func TestStoredLookupsGuessNoPort(t *testing.T) {
	web := &identity.Workload{Namespace: "shop", Name: "web-1", Service: identity.Service{Namespace: "shop", Name: "web"}}
	ruled := Lookup{Workload: web, Name: "pay.example", Rule: "fence egress[0]"}.Alert("a")
	earlier := Lookup{Workload: web, Name: "pay.example"}.Alert("a")
	earlier.Advice, earlier.Details = "if this is expected: bulkhead allow shop/web pay.example TCP/443", &Details{}

	for want, stored := range map[string]Alert{
		"inspect: explain shop/web pay.example lookup":                             ruled,
		"allow: allow shop/web pay.example lookup [shop/web pay.example lookup/0]": earlier,
	} {
		a := restored(t, stored).forDelivery()
		if got := adviceOf(a); !slices.Equal(got, []string{want}) || strings.Contains(a.Advice, "443") {
			t.Errorf("got %q and the sentence %q, want %q", got, a.Advice, want)
		}
	}
}

func TestDenialSpeaksOfContainers(t *testing.T) {
	peer := func(name string) identity.Peer {
		return identity.Peer{Kind: identity.Pod, Workload: &identity.Workload{
			Namespace: "default", Name: name, Service: identity.Service{Namespace: "default", Name: name},
			Labels: identity.Labels{directory.ContainerLabel: name},
		}}
	}
	c := Case{Client: peer("backup"), Server: peer("store"), ServerMode: policy.Enforce}
	c.Record.Protocol, c.Record.Port = identity.TCP, 22
	c.Decision.Egress.Verdict = policy.Allow

	for want, side := range map[string]policy.SideDecision{
		"ingress of store is isolated by store, and no rule allows it":                {Policies: []string{"default/store"}},
		"the rule fence ingress[0] denies it; policy note: not the node in default/x": {Rule: "default/fence ingress[0]", Note: "not the node in default/x"},
	} {
		c.Decision.Ingress = side
		a := denied(&c)
		if want = "backup tried store on TCP/22 and was blocked: " + want; a.Reason != want || strings.Contains(a.Advice, "default/") {
			t.Errorf("got %q with the advice %q, want %q", a.Reason, a.Advice, want)
		}
	}
}

func TestWithdrawDenials(t *testing.T) {
	for _, servers := range [][]string{{"shop/db"}, {"shop/db", "shop/cart"}} {
		var events []Alert
		for _, server := range servers {
			a := sample("shop/web", server, 80)
			a.setRemedy(remedy{intro: "if this is expected: ", allow: true, block: true})
			events = append(events, a)
		}
		sent := newTestFolder().see(3*time.Second, events...)[0]
		encoded, _ := json.Marshal(sent)
		var a Alert
		if err := json.Unmarshal(encoded, &a); err != nil || !strings.Contains(a.Advice, "bulkhead deny") {
			t.Fatalf("got %q, %v; want advice to deny", a.Advice, err)
		}

		a.WithdrawDenials(func(*Alert) bool { return true })
		if encoded, _ = json.Marshal(a); strings.Contains(string(encoded), "bulkhead deny") {
			t.Errorf("the advice to deny is left in %s", encoded)
		}
		allowing, _, _ := strings.Cut(sent.Advice, "; if not")
		if want := "a denial would not reliably block it; " + allowing; a.Advice != want {
			t.Errorf("got %q, want %q", a.Advice, want)
		}
	}
}

func TestWithdrawDenialsKeepsThoseOfOtherClients(t *testing.T) {
	clients := []string{"192.0.2.7", "192.0.2.8"}
	for i, refused := range clients {
		var events []Alert
		for _, client := range clients {
			a := sample("world", "shop/db", 80)
			a.Client = Party{Service: "world", Addr: netip.MustParseAddr(client)}
			events = append(events, a)
		}
		a := newTestFolder().see(3*time.Second, events...)[0]
		a.WithdrawDenials(func(part *Alert) bool { return part.Details.Edges[0].Clients.List()[0].String() == refused })

		var denied []string
		for _, x := range a.Details.Advice {
			if x.Purpose == advice.Deny {
				denied = append(denied, x.Calls[0].Client)
			}
		}
		if !slices.Equal(denied, []string{clients[1-i]}) || strings.Contains(a.Advice, "bulkhead deny") != (i > 0) {
			t.Errorf("without %s: got the denials of %q and the advice %q", refused, denied, a.Advice)
		}
	}
}
