package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/alertcmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/nodecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/viewtest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// newAlertingShop returns a host on which shop/db is enforced and admits nobody.
func newAlertingShop(t *testing.T, compose bool) *user {
	u := &user{liveHost: newLiveHost(t, compose)}
	nodetest.Run(t, u.node.Alerting.Run, u.node.History.Run)
	u.start("shop/web")
	u.start("shop/db")
	u.isolate("shop/db", "--mode enforce")
	return u
}

// awaitAlertID returns the ID of the only alert, once the list has some text.
func (u *user) awaitAlertID(t *testing.T, text string) string {
	wait.Text(t, "the alert", text, func() string { return u.must("alerts") })
	return strings.TrimSpace(u.must("alerts -o name"))
}

func (u *user) adviceFor(t *testing.T, id string, purpose advice.Purpose) []advice.Advice {
	var list []alertcmd.ShownAlert
	if err := json.Unmarshal([]byte(u.must("alerts show -o json "+id)), &list); err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(list[0].Details.Advice, func(x advice.Advice) bool { return x.Purpose != purpose })
}

func TestAlertsRenderTheirJSON(t *testing.T) {
	t.Parallel()
	const note = "keep the node out of default/db"
	for _, compose := range []bool{false, true} {
		t.Run(fmt.Sprint("compose=", compose), func(t *testing.T) {
			t.Parallel()
			u := newAlertingShop(t, compose)
			namespace, _, _ := strings.Cut(u.stored("shop/db"), "/")
			u.write("fence.yaml", fmt.Sprintf(`{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: fence, namespace: %s},
  spec: {podSelector: {}, ingress: [{action: Deny, reason: %s, ports: [{port: 22}]}]}}`, namespace, note))
			u.must("policy apply --yes -f DIR/fence.yaml")

			// A Deny rule is no missing permission, and its reason is the user's text.
			u.attempt(u.addrs["shop/web"], "shop/db", 22, flow.Denied, policy.Deny)
			id := u.awaitAlertID(t, "on TCP/22")
			checkRendering(u.liveHost, "alerts show "+id, alertcmd.PrintIncident)
			out := u.must("alerts show " + id)
			if !strings.Contains(out, note) || strings.Contains(out, "bulkhead allow") {
				t.Errorf("got\n%s\nwant %q, and no command that allows the call", out, note)
			}

			u.attempt(u.addrs["shop/web"], "shop/db", 81, flow.Denied, policy.Deny)
			u.awaitAlertID(t, "on 2 ports")
			out = u.must("alerts show " + id)
			if !strings.Contains(out, "TCP/22 (a Deny rule matches it") || !strings.Contains(out, "bulkhead allow "+id+" shop/db:TCP/81\n") {
				t.Errorf("got\n%s\nwant a command only for the call that no rule denies", out)
			}

			checkRendering(u.liveHost, "alerts", alertcmd.PrintAlerts)
			checkRendering(u.liveHost, "alerts show "+id, alertcmd.PrintIncident)
			checkRendering(u.liveHost, "alerts allow --dry-run "+id, alertcmd.PrintAdditions)
			checkRendering(u.liveHost, "alerts mute --until 2099-01-01 "+id, alertcmd.PrintMarked)
			checkRendering(u.liveHost, "alerts ack "+id, alertcmd.PrintMarked)
			checkRendering(u.liveHost, "quarantine", alertcmd.PrintQuarantines)
			for _, name := range []string{id, "shop/web"} {
				checkRendering(u.liveHost, "quarantine --dry-run "+name, alertcmd.PrintQuarantine)
			}
		})
	}
}

// The alert of a port lists all of its outside clients. Allowing a partner must not admit the stranger.
func TestAdviceAllowsOneOutsideClient(t *testing.T) {
	t.Parallel()
	const partner, stranger = "198.51.100.7", "203.0.113.66"
	u := newAlertingShop(t, true)
	for _, client := range []string{stranger, partner} {
		u.attempt(netip.MustParseAddr(client), "shop/db", 81, flow.Denied, policy.Deny)
	}
	id := u.awaitAlertID(t, partner)

	allow := u.adviceFor(t, id, advice.Allow)
	want := []advice.Call{{Client: partner, Server: "default/shop-db", Protocol: "TCP", Port: 81}}
	if len(allow) != 2 || !slices.Equal(allow[1].Calls, want) {
		t.Fatalf("got %+v, want a command for each client, the second for %+v", allow, want)
	}
	u.must(strings.TrimPrefix(allow[1].Command, "bulkhead "))
	for client, want := range map[string]int{partner: 0, stranger: cli.ExitRefused} {
		if code, out := u.run("explain " + client + " shop/db 81"); code != want {
			t.Errorf("%s: got the exit code %d, want %d:\n%s", client, code, want, out)
		}
	}
}

// This host has no kernel, so it confirms only the quarantine of a service that does not run.
func TestQuarantineRendersItsJSON(t *testing.T) {
	t.Parallel()
	for _, compose := range []bool{false, true} {
		h := hostInAllStates(t, compose)
		quarantine := func(format string) string { // without the warnings
			var out strings.Builder
			args := []string{"quarantine", "shop/between", "--yes", "-o", format, "--socket", filepath.Join(h.dir, "s")}
			if code := run(t.Context(), args, strings.NewReader(""), &out, io.Discard); code != 0 {
				t.Fatalf("got the exit code %d, want 0", code)
			}
			return out.String()
		}

		document := quarantine("json")
		checkRendering(h, "quarantine", alertcmd.PrintQuarantines)
		var r alertcmd.QuarantineResult
		if err := json.Unmarshal([]byte(document), &r); err != nil {
			t.Fatal(err)
		}
		if len(r.Advice) != 1 || r.Advice[0].Purpose != advice.Release || !slices.Equal(r.Advice[0].Services, []string{h.stored("shop/between")}) {
			t.Fatalf("got the advice %+v, want the release of the service", r.Advice)
		}

		var status nodecmd.StatusResult
		_, out := h.run("status -o json")
		if err := json.Unmarshal([]byte(out), &status); err != nil {
			t.Fatal(err)
		}
		var stated []advice.Advice
		for _, n := range status.Notices {
			stated = append(stated, n.Advice...)
		}
		if !slices.ContainsFunc(stated, func(a advice.Advice) bool { return reflect.DeepEqual(a, r.Advice[0]) }) {
			t.Errorf("status advises %+v, want also %+v", stated, r.Advice[0])
		}

		lift := strings.TrimPrefix(r.Advice[0].Command, "bulkhead ") + " --yes"
		if out := h.must(lift); !strings.Contains(out, "Released: shop/between.") {
			t.Errorf("the advice: got %q", out)
		}
		if out := h.must(lift); !strings.HasPrefix(out, "No quarantine to lift: shop/between.\n") || strings.Contains(out, "Released") {
			t.Errorf("a second lift: got %q", out)
		}
		checkRendering(h, lift, alertcmd.PrintQuarantine)
		if out := h.must("quarantine"); out != "Nothing is in quarantine.\n" {
			t.Errorf("after the advice: got %q", out)
		}
		got, want := viewtest.Text(t, platformOf(h), document, alertcmd.PrintQuarantine), quarantine("table")
		if got != want {
			t.Errorf("its JSON prints as\n%s\nbut its text is\n%s", got, want)
		}
	}
}
