package ui

import (
	"context"
	"encoding/json"
	"flag"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/web"
)

var pictures = flag.String("pictures", "", "directory for screenshots of the views that the tests measure")

// serveGraph returns the link of a map whose daemon is a stand-in that knows only this graph.
func serveGraph(t *testing.T, graph api.Graph) string {
	return serveAPI(t, func() api.Graph { return graph }, nil)
}

// serveAPI is like serveGraph, but calls graph for each request, and has more responses or handlers by path.
func serveAPI(t *testing.T, graph func() api.Graph, more map[string]any) string {
	routes := http.NewServeMux()
	current := func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(graph()) }
	bodies := map[string]any{api.PathGraph: http.HandlerFunc(current), api.PathStatus: api.Status{Node: "node1"}, api.PathAlerts: []any{}}
	maps.Copy(bodies, more)
	for path, body := range bodies {
		handler, isHandler := body.(http.HandlerFunc)
		if !isHandler {
			handler = func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(body) }
		}
		routes.Handle(path, handler)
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
	Open          int      // namespaces
	Lines         int      // that are drawn
	Scraped       int      // lines of the scraper
	Bright        int      // cards that are not faded
	Places        string   // of all cards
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
		Cut: texts(".card .name, .card .facts, .fold", e => e.scrollWidth > e.clientWidth + 1),
		Overlapping: texts(".card", e => all(".card").some(o => o !== e && touch(box(e), box(o)))),
		Collapsed: all(".card.namespace:not([data-card^=' '])").length,
		Open: all(".group:not(.apart)").length,
		Lines: all(".map .wire").length,
		Bright: all(".card:not(.faded)").length,
		Places: all(".card").map(c => c.dataset.card + " " + c.style.cssText).sort().join("\n"),
		Scraped: all(".wire[data-line*='prometheus →'], .wire[data-line^='monitoring →']").length,
	};
})()`

// findTangles lists the lines that pass under a card, and the pairs of lines that share a stretch. It reads the drawn
// paths: each straight stretch becomes a rectangle in the coordinates of the cards.
const findTangles = `(() => {
	const all = s => [...document.querySelectorAll(s)], out = new Set(), near = 4;
	const common = (a, b) => [Math.min(a.right, b.right) - Math.max(a.left, b.left), Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top)];
	const cards = all(".card").map(c => {
		const [left, top, width, height] = ["left", "top", "width", "height"].map(p => parseFloat(c.style[p]));
		return {name: c.dataset.card, left: left + 1, top: top + 1, right: left + width - 1, bottom: top + height - 1};
	});
	const stretches = all(".map .wire").flatMap(wire => {
		const numbers = wire.querySelector(".line").getAttribute("d").match(/-?[\d.]+/g).map(Number), list = [];
		for (let i = 0; i + 3 < numbers.length; i += 2) {
			const [x1, y1, x2, y2] = numbers.slice(i, i + 4);
			list.push({name: wire.dataset.line, left: Math.min(x1, x2), right: Math.max(x1, x2), top: Math.min(y1, y2), bottom: Math.max(y1, y2)});
		}
		if (!list.length) out.add(wire.dataset.line + " has no path");
		return list;
	});
	for (const s of stretches) {
		for (const c of cards) if (Math.min(...common(s, c)) >= 0) out.add(s.name + " passes under " + c.name);
		for (const t of stretches) {
			if (s.name >= t.name) continue;
			const both = common(s, t);
			if (Math.max(...both) > near + 0.1 && Math.min(...both) > 0.1 - near) out.add(s.name + " shares a stretch with " + t.name);
		}
	}
	return [...out];
})()`

// findCovered lists the signs and badges that hide something, and the lines that are too thick for the gap between them.
const findCovered = `(() => {
	const all = (s, e = document) => [...e.querySelectorAll(s)], out = new Set(), slack = 0.3;
	const name = e => e.closest(".wire").dataset.line;
	const stretches = all(".map .wire .line").flatMap(line => {
		const n = line.getAttribute("d").match(/-?[\d.]+/g).map(Number), half = parseFloat(getComputedStyle(line).strokeWidth) / 2, list = [];
		for (let i = 0; i + 3 < n.length; i += 2) {
			list.push({name: name(line), half, left: Math.min(n[i], n[i+2]), right: Math.max(n[i], n[i+2]), top: Math.min(n[i+1], n[i+3]), bottom: Math.max(n[i+1], n[i+3])});
		}
		return list;
	});
	const gaps = (a, b) => [Math.max(a.left - b.right, b.left - a.right), Math.max(a.top - b.bottom, b.top - a.bottom)];
	const distance = (a, b) => Math.hypot(...gaps(a, b).map(g => Math.max(g, 0))) - a.half - b.half;
	const signs = all(".map .sign").map(sign => {
		const {e, f} = sign.transform.baseVal.consolidate().matrix;
		return {name: name(sign), half: sign.querySelector("circle").r.baseVal.value, left: e, right: e, top: f, bottom: f};
	});
	for (const s of signs) {
		for (const t of [...stretches, ...signs]) if (s.name !== t.name && distance(s, t) < -slack) out.add("the sign of " + s.name + " covers " + t.name);
	}
	// The closest lines of a layout are 6 px apart, and half of that must stay free.
	for (const s of stretches) if (2 * s.half > 3) out.add(s.name + " is too thick");
	for (const badge of all(".card > .badge")) {
		for (const text of all(".card .name, .card .amount, .card .facts")) {
			const overlap = -Math.max(...gaps(badge.getBoundingClientRect(), text.getBoundingClientRect())) / text.currentCSSZoom;
			if (overlap > 1) out.add("a badge covers " + text.textContent + " of " + text.closest(".card").dataset.card);
		}
	}
	return [...out];
})()`

// view measures the map when it has adapted to its frame. It reports cut texts, and cards or lines that overlap.
func (b *browser) view(name string) view {
	b.t.Helper()
	b.until("the layout", `document.querySelector(".map[aria-busy=false]")`)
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
	b.t.Logf("%s: %d lines, names of %.1f px; %.0f%% of the width, %.0f%% of the height",
		name, v.Lines, v.Label, 100*v.Width, 100*v.Height)
	if len(v.Cut)+len(v.Overlapping) > 0 {
		b.t.Errorf("%s: texts %q are cut and cards %q overlap; want neither", name, v.Cut, v.Overlapping)
	}
	tangles, err := ask[[]string](b, findTangles)
	must(b.t, err)
	if len(tangles) > 0 {
		b.t.Errorf("%s: got %q; want lines that are apart from cards and from each other", name, tangles)
	}
	covered, err := ask[[]string](b, findCovered)
	must(b.t, err)
	if len(covered) > 0 {
		b.t.Errorf("%s: got %q; want nothing covered", name, covered)
	}
	return v
}

// open expands a collapsed namespace.
func (b *browser) open(namespace string) {
	b.t.Helper()
	b.click("▸\n" + namespace)
	b.until("its services", `document.querySelector(".card[data-card^='`+namespace+`/']")`)
}

func TestFirstView(t *testing.T) {
	roottest.Need(t)
	b := openLink(t, serveGraph(t, oneNamespace().Graph))
	for _, c := range []struct {
		name     string
		cluster  *cluster
		services int
		expand   string // a namespace that starts collapsed; empty if none does
		lines    int    // in the first view
	}{
		{"13 in the demo", demoShop(), 13, "", 19},
		{"35 in one namespace", oneNamespace(), 35, "", 44},
		{"35 in ten namespaces", severalNamespaces(), 35, "shop", 18},
		{"50 in 7 namespaces", twins(), 50, "travel", 10},
		{"300 in 3 namespaces", teams(1), 300, "team-00", 3},
		{"300 in 8 namespaces", teams(6), 300, "team-03", 28},
		{"300 in 25 namespaces", teams(23), 300, "team-03", 66},
		{"300 in 75 namespaces", teams(73), 300, "team-03", 2}, // the others do not fit
	} {
		t.Run(c.name, func(t *testing.T) {
			b.t = t
			if got := len(c.cluster.services("")); got != c.services {
				t.Errorf("the cluster has %d services, want %d", got, c.services)
			}
			b.do(chromedp.Navigate(serveGraph(t, c.cluster.Graph)))
			b.until("the denied call", `document.querySelector(".map .wire.deny")`)

			first := b.view("first")
			fills := max(first.Width, first.Height) >= 0.85 || first.Label > 20 // names do not grow beyond that
			if first.Label < 12 || !fills || len(first.Clipped) > 0 {
				t.Errorf("got %+v; want names of 12 px, 85%% of the width or height, and nothing clipped", first)
			}
			if first.Lines != c.lines || first.Scraped > 0 {
				t.Errorf("got %d lines, %d of the scraper; want %d and none", first.Lines, first.Scraped, c.lines)
			}
			if (first.Collapsed > 0) != (c.expand != "") {
				t.Fatalf("%d namespaces are collapsed; want any: %t", first.Collapsed, c.expand != "")
			}

			b.click("History")
			b.until("its panel", `document.querySelector(".panel")`)
			if v := b.view("panel"); v.Places != first.Places || len(v.Clipped) > 0 {
				t.Errorf("beside a panel: got %+v; want the same places and nothing clipped", v)
			}
			b.click("×")
			b.until("no panel", `!document.querySelector(".panel")`)

			if c.expand != "" {
				b.until("its peers", `(document.querySelector("[data-card='`+c.expand+`']").dispatchEvent(
					new FocusEvent("focusin", {bubbles: true})), document.querySelector(".card.peer"))`)
				b.open(c.expand)
				if v := b.view("expanded"); v.Label < 11.5 || v.Collapsed != first.Collapsed-1 {
					t.Errorf("with %s expanded, names have %.1f px and %d namespaces are collapsed; want 11.5 and %d",
						c.expand, v.Label, v.Collapsed, first.Collapsed-1)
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

// TestOutage has the view after a bad release: many calls are being denied, and services with alerts do not run.
func TestOutage(t *testing.T) {
	roottest.Need(t)
	c := outage()
	var alerts []alert.Alert
	for _, e := range c.Edges {
		if e.Denied == 0 {
			continue
		}
		// The time of the denial lies ahead, so that it stays recent however long the test takes.
		call := alert.Edge{Server: e.Server, Protocol: identity.TCP, Port: e.Port, Verdict: policy.Deny, Last: time.Now().Add(time.Hour)}
		alerts = append(alerts, alert.Alert{ID: e.Client, Kind: alert.DeniedBy, Severity: alert.Medium, Verdict: policy.Deny,
			Client: alert.Party{Service: e.Client}, Server: alert.Party{Service: e.Server}, Details: &alert.Details{Edges: []alert.Edge{call}}})
	}
	b := openLink(t, serveAPI(t, func() api.Graph { return c.Graph }, map[string]any{api.PathAlerts: alerts}))

	b.until("the new denials", `document.querySelectorAll(".map .wire.now .sign").length === 11`)
	b.until("a badge beside an amount", `document.querySelector(".card:has(.amount) > .badge")`)
	if v := b.view("first"); len(v.Clipped) > 0 {
		t.Errorf("got %q clipped, want nothing", v.Clipped)
	}
}

func TestOpenNamespace(t *testing.T) {
	roottest.Need(t)
	var busy atomic.Bool
	b := openLink(t, serveAPI(t, func() api.Graph {
		c := twins()
		if busy.Load() {
			for i := range c.Edges {
				c.Edges[i].Count *= 1000
			}
			for i := range c.Nodes {
				c.Nodes[i].Workloads *= 12
			}
			slices.Reverse(c.Nodes)
			slices.Reverse(c.Edges)
		}
		return c.Graph
	}, nil))

	// Opening a namespace collapses the previous one, and denied probes move no service out of it.
	b.open("travel")
	b.open("library")
	before := b.view("library")
	services, err := ask[int](b, `document.querySelectorAll(".card[data-card^='library/']").length`)
	if err != nil || services != 7 || before.Open != 1 || before.Collapsed != 6 {
		t.Errorf("got %d services, %d open and %d collapsed namespaces, %v; want 7, 1 and 6",
			services, before.Open, before.Collapsed, err)
	}

	busy.Store(true)
	b.until("the new counts", `document.querySelector(".card [title='12 replicas']")`)
	if after := b.view("counts"); after.Places != before.Places {
		t.Errorf("new counts moved cards: got\n%s\nwant\n%s", after.Places, before.Places)
	}

	b.click("All lines")
	b.until("a line between two others", line("travel", "billing", ""))
	b.view("all")

	// A link to a service opens its namespace. The scraper has no lines, but its peers stay bright.
	b.until("a link", `location.hash = "at=service&name=monitoring/prometheus"`)
	b.until("its card", `document.querySelector(".card.service.selected")`)
	if v := b.view("scraper"); v.Scraped != 0 || v.Bright != 7 {
		t.Errorf("got %d lines of the scraper and %d bright cards; want none and 7", v.Scraped, v.Bright)
	}
	b.click("Show only its neighbours")
	b.until("its lines", line("monitoring/prometheus", "travel/web", ""))
	b.view("neighbours")

	for _, e := range b.errors() {
		t.Errorf("the page reported: %s", e)
	}
}
