package ui

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// shows waits until an element has the text, is in view and is not covered.
func (b *browser) shows(selector, text string) {
	b.t.Helper()
	b.until(text+" in view", fmt.Sprintf(`[...document.querySelectorAll(%q)].some(e => {
		const box = e.getBoundingClientRect();
		return e.innerText.includes(%q) && e.contains(document.elementFromPoint(box.left + 4, box.bottom - 4));
	})`, selector, text))
}

// TestEditor follows a change from its questions, through its effect and the exposure that it leaves, to its undo.
func TestEditor(t *testing.T) {
	s := newShop(t)
	s.calls("cart", "db", 80)

	// A single visitor raises the question of who may call web.
	seen := time.Now().Add(-time.Hour)
	visit := flow.Edge{First: seen, Last: time.Now(), AtServer: flow.Tally{Allowed: 100}, Key: flow.Key{
		Client:   flow.End{Kind: identity.World, Addr: netip.MustParseAddr("198.51.100.1")},
		Server:   flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: "shop", Name: "web"}},
		Protocol: identity.TCP, Port: 80,
	}}
	var file strings.Builder
	must(t, flow.Export(&file, flow.ExportHeader{Node: "earlier", Exported: time.Now()}, []flow.Edge{visit}))
	_, err := s.client.ImportEdges(t.Context(), api.ImportRequest{Name: "visit.jsonl", Data: file.String()})
	must(t, err)

	b := openMap(t, s.Bin, s.Socket(), 0)
	b.until("the call", line("shop/cart", "shop/db", ""))
	b.click("Policy")
	b.click("Generate from observed traffic")
	b.shows(".content > .case", "shop/web")
	b.shows(".commit .totals", "0 permissions gained")
	b.view("question")
	b.until("an answer", `(document.querySelector(".content > .case button").click(), true)`)
	b.shows(".answered:not([open])", "Answered questions (1)")
	b.until("no open question", `!document.querySelector(".content > .case")`)
	b.view("answered")

	// No connection has used the new port, so only the effect on permissions shows it.
	files := []api.File{{Name: "db.yaml", Data: onlyCart}}
	_, err = s.client.Apply(t.Context(), api.ApplyRequest{Mode: "enforce", Files: files})
	must(t, err)
	b.write(strings.Replace(onlyCart, "port: 80}", "port: 80}, {protocol: TCP, port: 81}", 1))
	b.shows(".commit .totals", "1 permission gained, 0 lost")
	b.click("Details")
	b.shows(".effect.gains li", "ingress of shop/db: TCP/81 from shop/cart")
	b.view("effect")
	b.click("Apply")
	b.click("Keep it")
	b.until("the confirmation", `!document.querySelector(".pending")`)

	b.click("db")
	b.shows(".panel strong", "waiting")
	b.shows(".panel p", "1 service can reach it")
	b.view("service")
	if !s.calls("cart", "db", 81) {
		t.Error("port 81 is denied after Apply, want it allowed")
	}

	b.shows(".panel .state", "TCP/81")
	b.click("History")
	b.click("Undo…")
	b.shows(".commit .totals", "0 permissions gained, 1 lost")
	b.view("undo")
	b.click("Undo, and break 1 call")
	b.click("Keep it")
	b.until("the confirmation", `!document.querySelector(".pending")`)
	if old, added := s.calls("cart", "db", 80), s.calls("cart", "db", 81); !old || added {
		t.Errorf("after Undo, port 80 passes: %t, port 81: %t; want only port 80", old, added)
	}
}
