package ui

import (
	"context"
	"encoding/json"
	"flag"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/web"
)

var pictures = flag.String("pictures", "", "directory for screenshots of the views that the tests measure")

// serveGraph returns the link of a map whose daemon is a stand-in that knows only this graph.
func serveGraph(t *testing.T, graph api.Graph) string {
	status := api.Status{Node: "node1"}
	routes := http.NewServeMux()
	for path, body := range map[string]any{api.PathGraph: graph, api.PathStatus: status, api.PathAlerts: []any{}} {
		routes.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(body) })
	}
	daemon := httptest.NewServer(routes)
	t.Cleanup(daemon.Close)

	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, daemon.Listener.Addr().String())
	}
	page := web.NewWithTransport("the stand-in", &http.Transport{DialContext: dial})
	server := httptest.NewServer(page)
	t.Cleanup(server.Close)
	return server.URL + page.Link()
}

// view is the map as the browser has drawn it.
type view struct {
	Label         float64  // the smallest name, in pixels on the screen
	Width, Height float64  // the share of the map's frame that its cards and groups span
	Clipped       []string // cards, groups and lines that leave the frame, and cards under the zoom buttons
	Cut           []string // texts that do not fit their card
	Overlapping   []string // cards that touch another card
	Collapsed     int      // namespaces
	Scraped       int      // lines of the scraper
}

const measureView = `(() => {
	const all = s => [...document.querySelectorAll(s)], box = e => e.getBoundingClientRect();
	const frame = box(all(".map")[0]), boxes = all(".card, .group").map(box);
	const span = (from, to) => Math.max(...boxes.map(b => b[to])) - Math.min(...boxes.map(b => b[from]));
	const leaves = b => b.left < frame.left || b.right > frame.right || b.top < frame.top || b.bottom > frame.bottom;
	const touch = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
	const texts = (selector, test) => all(selector).filter(test).map(e => e.textContent);
	return {
		Label: Math.min(...all(".card .name").map(e => parseFloat(getComputedStyle(e).fontSize) * e.currentCSSZoom)),
		Width: span("left", "right") / frame.width,
		Height: span("top", "bottom") / frame.height,
		Clipped: texts(".card, .group, .map .wire", e => leaves(box(e))).concat(
			texts(".card", e => touch(box(e), box(all(".zoom")[0])))),
		Cut: texts(".card .name, .card .facts", e => e.scrollWidth > e.clientWidth + 1),
		Overlapping: texts(".card", e => all(".card").some(o => o !== e && touch(box(e), box(o)))),
		Collapsed: all(".card.namespace:not([data-card^=' '])").length,
		Scraped: all(".wire[data-line*='prometheus →'], .wire[data-line^='monitoring →']").length,
	};
})()`

// view measures the map when it has adapted to its frame.
func (b *browser) view(name string) view {
	b.t.Helper()
	b.until("a count of frames", `(window.drawn = 0,
		requestAnimationFrame(function next() { if (++window.drawn < 4) requestAnimationFrame(next) }))`)
	b.until("four frames", `window.drawn === 4`)
	if *pictures != "" {
		png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		must(b.t, err)
		must(b.t, os.WriteFile(filepath.Join(*pictures, filepath.Base(b.t.Name())+"-"+name+".png"), png, 0o644))
	}

	v, err := ask[view](b, measureView)
	must(b.t, err)
	b.t.Logf("%s: names of %.1f px; %.0f%% of the width, %.0f%% of the height", name, v.Label, 100*v.Width, 100*v.Height)
	if len(v.Cut)+len(v.Overlapping) > 0 {
		b.t.Errorf("%s: texts %q are cut and cards %q overlap; want neither", name, v.Cut, v.Overlapping)
	}
	return v
}

func TestFirstView(t *testing.T) {
	roottest.Need(t)
	b := openLink(t, serveGraph(t, oneNamespace().Graph))
	for _, c := range []struct {
		name     string
		cluster  *cluster
		services int
		expand   string // a namespace that starts collapsed; empty if none does
	}{
		{"35 in one namespace", oneNamespace(), 35, ""},
		{"35 in ten namespaces", severalNamespaces(), 35, "shop"},
		{"300 in 3 namespaces", teams(1), 300, "team-00"},
		{"300 in 8 namespaces", teams(6), 300, "team-03"},
		{"300 in 25 namespaces", teams(23), 300, "team-03"},
		{"300 in 75 namespaces", teams(73), 300, "team-03"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b.t = t
			if got := len(c.cluster.services("")); got != c.services {
				t.Errorf("the cluster has %d services, want %d", got, c.services)
			}
			b.do(chromedp.Navigate(serveGraph(t, c.cluster.Graph)))
			b.until("the denied call", `document.querySelector(".map .wire.deny")`)

			v := b.view("first")
			if v.Label < 12 || v.Width < 0.85 || v.Height < 0.75 || len(v.Clipped) > 0 {
				t.Errorf("got %+v; want names of 12 px, 85%% of the width, 75%% of the height and nothing clipped", v)
			}
			if v.Scraped > 0 {
				t.Errorf("the scraper has %d lines, want none until it is selected", v.Scraped)
			}
			if (v.Collapsed > 0) != (c.expand != "") {
				t.Fatalf("%d namespaces are collapsed; want any: %t", v.Collapsed, c.expand != "")
			}

			b.click("prometheus")
			b.until("its panel", `document.querySelector(".panel")`)
			if v := b.view("panel"); v.Scraped == 0 || len(v.Clipped) > 0 {
				t.Errorf("with the scraper selected: got %+v; want its lines and nothing clipped", v)
			}
			b.click("×")
			b.until("no panel", `!document.querySelector(".panel")`)

			if c.expand != "" {
				b.until("its lines in bold", `(document.querySelector("[data-card='`+c.expand+`']").dispatchEvent(
					new FocusEvent("focusin", {bubbles: true})), document.querySelector(".wire.traced"))`)
				b.click("▸\n" + c.expand)
				b.until("its services", `document.querySelector(".card[data-card^='`+c.expand+`/']")`)
				if v := b.view("expanded"); v.Label < 11.5 {
					t.Errorf("with %s expanded, names have %.1f px; want 11.5", c.expand, v.Label)
				}
			}
		})
	}

	// A line between collapsed groups opens its most severe edge, and lists the others.
	b.t = t
	b.do(chromedp.Navigate(serveGraph(t, severalNamespaces().Graph)))
	b.until("a click on the denied line",
		`document.querySelector(".map .wire.deny")?.dispatchEvent(new MouseEvent("click", {bubbles: true}))`)
	b.shows(".panel h1", "shop-web → evil.example")
	b.shows(".panel .rows li", "shop/shop-api → api.pay.example")

	for _, e := range b.errors() {
		t.Errorf("the page reported: %s", e)
	}
}
