package ui

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/lab"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/tcptest"
)

// evil is a name that would be code if the page took it for markup.
const evil = `<img src=x onerror=window.broken=1>`

// viewers is a group that the machine need not know.
const viewers = 41234

func pod(name, label string) string {
	return fmt.Sprintf(`---
apiVersion: v1
kind: Pod
metadata: {name: %s-1, namespace: shop, labels: {app: %q}}
spec: {containers: [{name: main, ports: [{containerPort: 80}, {containerPort: 81}, {containerPort: 82}]}]}
`, name, label)
}

// shop is a lab with services that know nothing of each other yet.
type shop struct {
	*lab.Lab
	t      testing.TB
	client *api.Client
}

func newShop(t testing.TB) *shop {
	roottest.Need(t)
	remove, err := lab.Programs()
	must(t, err)
	t.Cleanup(remove)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	l, err := lab.Up(ctx, lab.Options{Manifests: pod("web", "web") + pod("cart", "cart") + pod("db", "db") + pod("evil", evil), Mode: "learn",
		Config: map[string]any{"labelOrder": []string{"app"}, "viewerGroup": strconv.Itoa(viewers)}})
	must(t, err)
	s := &shop{Lab: l, t: t, client: api.NewClient(l.Socket())}
	t.Cleanup(func() {
		s.client.Close()
		if err := l.Down(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// calls makes one connection between two pods and says whether it was answered.
func (s *shop) calls(client, server string, port uint16) bool {
	s.t.Helper()
	answers, err := s.Probe(context.Background(), []lab.Probe{{Client: "shop/" + client + "-1", Server: "shop/" + server + "-1", Port: lab.Port{Number: port}}})
	must(s.t, err)
	if answers[0].Error != "" {
		s.t.Fatal(answers[0].Error)
	}
	return answers[0].Verdict == "allow"
}

const onlyCart = `apiVersion: bulkhead.dev/v1alpha1
kind: Policy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]
  ingress:
  - {from: [{podSelector: {matchLabels: {app: cart}}}], ports: [{protocol: TCP, port: 80}]}
`

// TestMap is one sitting at the map, from the first connection to an alert that is dealt with.
func TestMap(t *testing.T) {
	s := newShop(t)
	b := openMap(t, s.Bin, s.Socket(), 0)
	act := func(name string, play func(t *testing.T)) {
		t.Run(name, func(sub *testing.T) {
			s.t, b.t = sub, sub
			play(sub)
		})
		s.t, b.t = t, t
	}

	act("it is light", func(t *testing.T) {
		weight, err := ask[int](b, `performance.getEntriesByType("resource").filter(r => !r.name.includes("/v1/")).reduce((n, r) => n + r.encodedBodySize, 0)`)
		if err != nil || weight == 0 || weight > 550<<10 {
			t.Errorf("%d bytes, %v; want no more than 550 KiB", weight, err)
		}
		b.until("the first paint", `performance.getEntriesByName("first-contentful-paint").length`)
		paint, err := ask[float64](b, `performance.getEntriesByName("first-contentful-paint")[0].startTime`)
		if err != nil {
			t.Error(err)
		}
		t.Logf("%d KiB, first paint after %.0f ms", weight>>10, paint)
	})

	act("an edge appears without a reload", func(t *testing.T) {
		if !s.calls("web", "cart", 80) {
			t.Fatal("web does not reach cart in mode learn")
		}
		b.until("the edge", line("shop/web", "shop/cart", ".open"))
	})

	act("a name is text", func(t *testing.T) {
		s.calls("evil", "cart", 80)
		b.until("the service with the odd name", fmt.Sprintf(`[...document.querySelectorAll(".card .name")].some(n => n.textContent === %q)`, evil))
		if n, err := ask[int](b, `document.querySelectorAll("img[src=x]").length + (window.broken ?? 0)`); err != nil || n != 0 {
			t.Errorf("the name became markup: %d, %v", n, err)
		}
	})

	act("the preview shows what enforce breaks", func(t *testing.T) {
		s.calls("web", "db", 80)
		s.calls("cart", "db", 80)
		b.click("Policy")
		b.write(strings.Replace(onlyCart, "port: 80", "port: 80000", 1))
		b.until("the error at its line", inEditor(`[...editor.querySelectorAll(".cm-line")][7].querySelector(".cm-lintRange-error")`))
		b.click("Go to line 8")
		b.write(onlyCart + "  ")
		b.do(chromedp.KeyEvent("pri"))
		b.until("what the schema knows", inEditor(`editor.querySelector(".cm-tooltip-autocomplete li")?.innerText.startsWith("priority")`))
		b.write(onlyCart)
		b.set(".mode select", "change", "enforce")
		b.until("the break", line("shop/web", "shop/db", ".breaks"))
		if got := b.text(".totals"); !strings.HasPrefix(got, "× 1 observed call would break") {
			t.Errorf("totals: %q", got)
		}
		b.until("Apply without scrolling", `document.querySelector(".commit .primary").getBoundingClientRect().bottom <= document.querySelector(".panel").getBoundingClientRect().bottom`)
		b.until("a download that is not saved", `(URL.createObjectURL = blob => (blob.text().then(text => window.saved = text), ""), HTMLAnchorElement.prototype.click = () => {}, true)`)
		b.click("Download YAML")
		b.until("the downloaded policy", `window.saved?.includes("name: db, namespace: shop")`)
		if !s.calls("web", "db", 80) {
			t.Error("a preview broke the connection")
		}
		b.click("Apply, and break 1 call")
		b.until("the countdown", `document.querySelector(".pending strong")?.innerText.endsWith(" s")`)
		if s.calls("web", "db", 80) || !s.calls("cart", "db", 80) {
			t.Error("what is enforced is not what the preview showed")
		}
		b.click("Keep it")
		b.until("the end of the countdown", `document.querySelector(".pending") === null`)
		if s.calls("web", "db", 80) {
			t.Error("the change was kept, and web reaches db")
		}
		b.until("the denied edge", line("shop/web", "shop/db", ".now"))
	})

	act("a viewer looks and changes nothing", func(t *testing.T) {
		b := openMap(t, s.Bin, s.Socket(), viewers)
		b.click("Policy")
		b.write(onlyCart)
		b.until("the preview", `document.querySelector(".totals") !== null`)
		b.until("a button that says who may", `document.querySelector(".change .primary").disabled && document.querySelector(".change .primary").title === "Only operators may do this"`)
	})

	act("the map of an earlier time", func(t *testing.T) {
		b.set("input[type=range]", "input", "0")
		b.until("the beginning", `document.querySelectorAll(".wire[data-line]").length <= 1`)
		changes, err := s.client.History(context.Background(), 0)
		must(t, err)
		graph, err := s.client.Graph(context.Background())
		must(t, err)
		first, seen := time.Now(), time.Time{}
		for _, e := range graph.Edges {
			if e.First.Before(first) {
				first = e.First
			}
			if e.Client == "shop/web" && e.Server == "shop/db" {
				seen = e.First
			}
		}
		between := seen.Add(changes[len(changes)-1].Time.Sub(seen) / 2)
		b.set("input[type=range]", "input", strconv.Itoa(int(1000*between.Sub(first)/time.Since(first))))
		b.until("what no policy was about then", line("shop/web", "shop/db", ".open"))
		b.until("the states of that time", `document.querySelector(".card .step.learning") && !document.querySelector(".card .step.enforced")`)
		if got := b.text(".past"); !strings.Contains(got, "as recorded") || !strings.Contains(got, "no history was recorded") {
			t.Errorf("the page says of its time: %q", got)
		}
		b.set("input[type=range]", "input", "1000")
		b.until("now", `document.querySelector(".past") === null`)
	})

	act("a call's chart", func(t *testing.T) {
		b.until("the call", `document.querySelector('.wire[data-line="shop/web → shop/db"] path:last-of-type').dispatchEvent(new MouseEvent("click", {bubbles: true}))`)
		b.until("allowed connections, then the change, then denied ones", `(box =>
			box(".passed").left < box(".marker path").left && box(".marker path").left <= box(".denied").right
		)(part => document.querySelector(".chart " + part).getBoundingClientRect())`)
		if got := b.text(".chart"); !strings.Contains(got, " 2 allowed") || !strings.Contains(got, "Policy shop/db created") {
			t.Errorf("the caption: %q", got)
		}
		b.accessible(t, "the chart")
		b.click("×")
	})

	act("an alert shows up and allow ends it", func(t *testing.T) {
		db, err := s.Pod("shop/db-1")
		must(t, err)
		must(t, s.Inside("shop/web-1", func() error { // no listener: a scan
			for port := range uint16(12) {
				_ = tcptest.Knock(netip.AddrPortFrom(db.Addrs[0], 7000+port))
			}
			return nil
		}))
		b.click("Alerts")
		// The traffic that a change cut is an alert of its own, so allowing it does not cover the scan.
		// Either can be the newer one, because the repeats of the outage are counted periodically.
		b.until("the scan and the outage", `(list => list.length === 2 && [/ scans /, /TCP\/80: blocked/].every(want => list.some(a => want.test(a.innerText))))(
			[...document.querySelectorAll("button.alert[data-alert]")])`)
		b.until("the change that cut web off", `/^Cut off by change \d+ on .*: 1 client/.test(document.querySelector(".panel .case")?.innerText)`)
		b.click("△ medium")
		b.until("only the outage", `/^[^,]* denied$/.test(document.querySelector(".panel .kind")?.innerText)`)
		b.click("Allow…")
		b.until("the rule", `document.querySelector(".rules pre")?.innerText.includes("app: web")`)
		b.until("the preview", `document.querySelector(".rules .opens") !== null`)
		b.click("Allow")
		b.until("its end", `document.querySelector(".content")?.innerText.includes("acknowledged")`)
		if !s.calls("web", "db", 80) {
			t.Error("allowed, and web does not reach db")
		}
		b.click("All alerts")
		b.until("only the scan", `/ scans /.test(document.querySelector("button.alert[data-alert]:only-of-type")?.innerText)`)
		b.click("▲ high")
		b.click("Acknowledge")
		b.until("its end", `document.querySelector(".content")?.innerText.includes("acknowledged")`)
		b.click("All alerts")
		b.until("an empty list", `document.querySelector("button.alert[data-alert]") === null`)
	})

	act("everybody can use it", func(t *testing.T) {
		for _, place := range []string{"", "at=service&name=shop/db", "at=edge&client=shop/web&server=shop/db", "at=review", "at=alerts", "at=change", "at=history", "at=modes", "at=namespace&name=shop"} {
			b.until(place, fmt.Sprintf(`(location.hash = %q, true)`, place))
			b.until(place, `document.querySelector(".panel") !== null || location.hash === ""`)
			b.accessible(t, "/"+place)
		}
	})

	act("a keyboard is enough", func(t *testing.T) {
		b.do(chromedp.KeyEvent("/"), chromedp.KeyEvent("db"), chromedp.KeyEvent(kb.Enter))
		b.until("the service that was searched", `document.activeElement.matches(".panel h1") && document.activeElement.textContent === "shop/db"`)
		b.do(chromedp.KeyEvent(kb.Escape))
		b.until("the map alone", `document.querySelector(".panel") === null`)
		for range 60 { // cards come after the header's buttons
			b.do(chromedp.KeyEvent(kb.Tab))
			if here, err := ask[bool](b, `document.activeElement.dataset.card === "shop/cart"`); err != nil || here {
				break
			}
		}
		b.do(chromedp.KeyEvent(kb.Enter))
		b.until("the service that was stepped to", `document.activeElement.matches(".panel h1") && document.activeElement.textContent === "shop/cart"`)
		b.do(chromedp.KeyEvent(kb.Escape))
		b.until("the card again", `document.activeElement.dataset.card === "shop/cart"`)
	})

	act("a policy that somebody else changes while it is edited", func(t *testing.T) {
		b.until("the service", `(location.hash = "at=service&name=shop/db", document.querySelector(".panel details pre") !== null)`)
		b.until("its policy", `(document.querySelector(".panel details:has(pre)").open = true)`)
		b.click("Edit")
		b.until("the editor", inEditor(`editor.querySelector(".cm-content")?.innerText.includes("kind: Policy")`))
		p, err := s.client.Policies(context.Background())
		must(t, err)
		_, err = s.client.Apply(context.Background(), api.ApplyRequest{Files: []api.File{{Name: "db.yaml", Data: p[0].YAML + "# for the auditors\n"}}})
		must(t, err)
		b.until("the warning", `document.querySelector(".panel")?.innerText.includes("Policy db was changed since you opened it")`)
		b.click("Load the current version")
		b.until("the new text", inEditor(`editor.querySelector(".cm-content")?.innerText.includes("for the auditors")`))
		b.until("no warning", `!document.querySelector(".panel").innerText.includes("since you opened it")`)
		b.click("×")
	})

	act("namespace mode and the emergency switch", func(t *testing.T) {
		all := func(mode string) string {
			return `[...document.querySelectorAll(".card.service .step")].every(m => m.dataset.mode === "` + mode + `")`
		}
		b.click("Mode…")
		b.click("alert")
		b.click("Set namespace to alert")
		b.until("the namespace in mode alert", all("alert"))
		b.click("Modes")
		b.click("learn")
		b.click("Set all to learn")
		b.until("the switch", all("learn")+` && document.querySelector(".emergency") !== null`)
		b.click("Lift it…")
		b.click("Lift the switch")
		b.click("Keep it")
		b.until("the modes from before", all("alert")+` && document.querySelector(".emergency, .pending") === null`)
	})

	act("nobody confirms, so it is undone", func(t *testing.T) {
		counted := false
		for _, within := range []string{"5s", "20s", "60s"} { // as long as the page needs to show it
			_, err := s.client.Apply(context.Background(), api.ApplyRequest{Do: api.DoRollback, Generation: new(uint64), ConfirmWithin: within})
			must(t, err)
			b.until("what became of it", `(window.counted ||= document.querySelector(".pending strong") !== null,
				/^Generation \d+ was rolled back/.test(document.querySelector(".settled")?.innerText))`)
			b.click("Close")
			if counted, err = ask[bool](b, `window.counted`); err != nil || counted {
				break
			}
		}
		if !counted {
			t.Error("no countdown was shown")
		}
		if p, err := s.client.Policies(context.Background()); err != nil || len(p) != 1 {
			t.Errorf("%d policies, %v; want the one from before", len(p), err)
		}
	})

	act("a daemon that was away is found again", func(t *testing.T) {
		places := `[...document.querySelectorAll(".card")].map(c => c.dataset.card + c.style.left + c.style.top).sort().join()`
		before, err := ask[string](b, places)
		must(t, err)
		must(t, s.StopDaemon(s.Nodes[0].Name))
		b.until("the notice", `document.querySelector(".lost") !== null`)
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		must(t, s.StartDaemon(ctx, s.Nodes[0].Name))
		b.until("no notice", `document.querySelector(".lost") === null`)
		s.calls("web", "cart", 81)
		b.until("a new port on a line", `document.querySelector(".wire[data-line='shop/web → shop/cart'] title").textContent.includes("TCP/81")`)
		if after, err := ask[string](b, places); err != nil || after != before {
			t.Errorf("a new port moved cards: %v\n%s\n%s", err, before, after)
		}
		s.calls("evil", "web", 81)
		b.until("a new edge", line(`shop/`+evil, "shop/web", ""))
	})
	act("a slow line is enough", func(t *testing.T) {
		b.slow(40 << 10)
		defer b.slow(-1)
		s.calls("db", "web", 82)
		b.until("a new edge", line("shop/db", "shop/web", ""))
	})

	act("a quarantine shows its clients first", func(t *testing.T) {
		isCutOff := func() bool {
			list, err := s.client.Quarantines(context.Background())
			must(t, err)
			return len(list.Quarantines) > 0
		}
		b.until("the service", `(location.hash = "at=service&name=shop/cart", document.querySelector(".panel h1")?.textContent === "shop/cart")`)
		b.click("Quarantine…")
		b.until("the preview", `/will reach nothing. These clients lose it: .*web/.test(document.querySelector(".panel").innerText)`)
		if isCutOff() || !s.calls("web", "cart", 80) {
			t.Fatal("the preview has set the quarantine")
		}
		b.click("Quarantine")
		b.until("the quarantine", `document.querySelector(".panel").innerText.includes("cart is in quarantine")`)
		if !isCutOff() || s.calls("web", "cart", 80) {
			t.Error("web reaches cart in quarantine")
		}

		b.click("Release…")
		b.until("the preview of the release", `document.querySelector(".panel").innerText.includes("will apply again")`)
		b.click("Release")
		b.until("the release", `!/is in quarantine|will apply again/.test(document.querySelector(".panel").innerText)`)
		if isCutOff() || !s.calls("web", "cart", 80) {
			t.Error("web does not reach cart after the release")
		}
		b.click("×")
	})

	for _, e := range b.errors() {
		t.Errorf("the page said: %s", e)
	}
}
