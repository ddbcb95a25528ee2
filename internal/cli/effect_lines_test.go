package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func TestEffectLines(t *testing.T) {
	loss := func(peer, ports string, except ...string) api.PermissionChange {
		return api.PermissionChange{Service: "shop/web", Direction: "egress", Peer: peer, Loses: ports, Except: except}
	}
	db := loss("shop/db", "everything but TCP/5432")
	for _, c := range []struct {
		name    string
		changes []api.PermissionChange
		want    string
	}{
		{"the same ports", []api.PermissionChange{loss("shop/db", "TCP/80"), loss("dns", "TCP/80")},
			"calls from shop/web to shop/db, its DNS resolvers on TCP/80"},
		{"one peer keeps a port", []api.PermissionChange{db}, "all calls from shop/web to shop/db, except TCP/5432"},
		{"parts of wider peers keep ports",
			[]api.PermissionChange{db, loss("every pod", "everything", "shop/api", "shop/db"),
				loss("pay.example", "everything but TCP/443"), loss("world", "everything", "pay.example")},
			"all calls from shop/web to every pod (except shop/api), outside, except TCP/5432 to shop/db, and except TCP/443 to pay.example"},
		{"no wider peer changes", []api.PermissionChange{db, loss("shop/api", "everything but TCP/80")},
			"all calls from shop/web to shop/db, shop/api, except TCP/5432 to shop/db, and except TCP/80 to shop/api"},
		{"a peer with exceptions keeps its own line",
			[]api.PermissionChange{loss("every pod of shop", "everything but TCP/80", "shop/db"), loss("every pod", "everything", "every pod of shop")},
			"calls from shop/web to every pod of shop (except shop/db) on everything but TCP/80\nall calls from shop/web to every pod (except every pod of shop)"},
		{"a lookup", []api.PermissionChange{loss("pay.example", "DNS lookups")}, "DNS lookups of pay.example by shop/web"},
		{"a trial at the server", []api.PermissionChange{{Service: "shop/db", Direction: "ingress", Peer: "shop/web", Loses: "TCP/80", Temporary: true}},
			"calls to shop/db from shop/web on TCP/80, for a limited time"},
	} {
		var got []string
		for _, line := range EffectLines(Platform{}, &api.Effect{Changes: c.changes}) {
			got = append(got, line.Text)
		}
		if text := strings.Join(got, "\n"); text != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", c.name, text, c.want)
		}
	}
}

func TestCaveats(t *testing.T) {
	e := &api.Effect{Changes: []api.PermissionChange{
		{Service: "shop/web", Direction: "egress", Peer: "shop/api", Gains: "TCP/80"},
		{Service: "shop/web", Direction: "egress", Peer: "shop/db", Gains: "TCP/80", DeniedByPeer: "db denies"},
		{Service: "shop/web", Direction: "egress", Peer: "shop/mq", Loses: "TCP/80", NotBlocked: "mode alert"},
	}}
	for tense, want := range map[Tense]string{
		Proposed: "Would allow: calls from shop/web to shop/api on TCP/80\n" +
			"Would allow at one end: calls from shop/web to shop/db on TCP/80; db denies\n" +
			"Would no longer allow: calls from shop/web to shop/mq on TCP/80\n",
		Made: "Now allowed: calls from shop/web to shop/api on TCP/80\n" +
			"Allowed at one end: calls from shop/web to shop/db on TCP/80; db denies\n" +
			"Denied by policy: calls from shop/web to shop/mq on TCP/80; mode alert\n",
	} {
		var out strings.Builder
		if PrintEffect(NewView(&out, Platform{}, false), e, tense); out.String() != want {
			t.Errorf("got\n%s\nwant\n%s", &out, want)
		}
	}
}

func TestDetailsLiftTheLimitOfAnEffect(t *testing.T) {
	const calls = maxEffectLines + 3
	e := &api.Effect{Truncated: true, Overridable: true}
	for i := range calls {
		ports := fmt.Sprint("TCP/", i+1)
		e.Changes = append(e.Changes,
			api.PermissionChange{Service: "shop/web", Direction: "egress", Peer: "shop/db", Gains: ports},
			api.PermissionChange{Service: "shop/db", Direction: "ingress", Peer: "shop/web", Gains: ports})
	}

	for details, want := range map[bool]int{false: maxEffectLines, true: 2 * calls} {
		var out strings.Builder
		PrintEffect(NewView(&out, Platform{}, details), e, Proposed)

		got := out.String()
		hasRemarks := strings.Contains(got, "more changes than one preview") && strings.Contains(got, "cluster-wide policies")
		if strings.Count(got, "Would allow: ") != want || !hasRemarks || strings.Contains(got, "and 3 more") == details {
			t.Errorf("details is %t: want %d gains, both remarks, and a note only if some are omitted:\n%s", details, want, got)
		}
	}
}
