package ui

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// quietShop is the demo's shop without denied calls.
func quietShop() *cluster {
	c := demoShop()
	c.Edges = slices.DeleteFunc(c.Edges, func(e api.Edge) bool { return e.Denied > 0 })
	return c
}

// probedShop is that shop after each service and a host outside have probed all others.
func probedShop(acknowledged bool) *cluster {
	c := quietShop()
	probe := func(client, server string) {
		c.denied(client, server)
		e := &c.Edges[len(c.Edges)-1]
		e.Count, e.Acknowledged = 0, acknowledged
	}
	for _, client := range c.services("") {
		probe("world", client)
		for _, server := range append(c.services(""), "203.0.113.7") {
			if server != client {
				probe(client, server)
			}
		}
	}
	return c
}

func TestMatrixOfProbes(t *testing.T) {
	roottest.Need(t)
	var current atomic.Pointer[cluster]
	current.Store(quietShop())
	b := openLink(t, serveAPI(t, func() api.Graph { return current.Load().Graph }, nil))
	before := b.view("before")
	wantAsBefore := func(name string) {
		t.Helper()
		if v := b.view(name); v.Places != before.Places || v.Lines != before.Lines || len(v.Clipped) > 0 {
			t.Errorf("%s: got %+v, want %+v", name, v, before)
		}
	}

	current.Store(probedShop(false))
	b.until("a mark on each client", `document.querySelectorAll(".card .denials").length === 14 && !document.querySelector(".map .wire.deny")`)
	wantAsBefore("probed")

	for _, client := range []string{"shop/frontend", "shop/emailservice", "world"} {
		b.until("a click on "+client, `(document.querySelector("[data-card='`+client+`']").click(), true)`)
		b.until("its denials", `document.querySelectorAll(".map .wire.deny[data-line^='`+client+` ']").length === 13`)
		v := b.view(strings.TrimPrefix(client, "shop/"))
		if !strings.Contains(v.Places, before.Places) || len(v.Clipped) > 0 {
			t.Errorf("with %s selected: got %+v; want the same places and nothing clipped", client, v)
		}
	}

	// The line of a pair that also has an allowed call stays.
	const switchDenied = `(document.querySelector(".legend button:has(.deny)").click(), true)`
	b.until("a click in the legend", switchDenied)
	b.until("no denial", `!document.querySelector(".map .wire.deny, .denials")`)
	wantAsBefore("switched-off")
	b.until("another click", switchDenied)
	b.click("allowed by policy")
	b.until("only denials", `document.querySelectorAll(".map .wire").length === 13`)
	b.click("allowed by policy")
	b.until("no selection", `(location.hash = "", !document.querySelector(".panel"))`)

	current.Store(probedShop(true))
	b.until("no mark", `!document.querySelector(".denials")`)
	wantAsBefore("acknowledged")

	b.do(chromedp.EmulateViewport(700, 480), chromedp.Navigate(serveGraph(t, probedShop(false).Graph)))
	if v := b.view("small"); len(v.Clipped) > 0 {
		t.Errorf("in a small window: got %q clipped, want nothing", v.Clipped)
	}
	for _, e := range b.errors() {
		t.Errorf("the page reported: %s", e)
	}
}
