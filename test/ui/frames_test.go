package ui

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// landscape is a file of what was learned of so many services, in namespaces of 20, with so many edges: most of
// them within a namespace, as in a real cluster.
func landscape(services, edges int) (string, error) {
	random := rand.New(rand.NewPCG(1, 1))
	end := func(i int) flow.End {
		return flow.End{Kind: identity.Pod, Service: identity.Service{Namespace: fmt.Sprintf("team-%02d", i/20), Name: fmt.Sprintf("service-%03d", i)}}
	}
	seen := map[flow.Key]bool{}
	var list []flow.Edge
	for now := time.Now().Add(-time.Hour); len(list) < edges; {
		a := random.IntN(services)
		b := a/20*20 + random.IntN(20)
		if random.IntN(4) == 0 {
			b = random.IntN(services)
		}
		key := flow.Key{Client: end(min(a, b)), Server: end(max(a, b)), Protocol: identity.TCP, Port: uint16(8080 + random.IntN(3))}
		if a == b || seen[key] {
			continue
		}
		seen[key] = true
		list = append(list, flow.Edge{Key: key, First: now, Last: now, AtClient: flow.Tally{Allowed: 1 + random.Uint64N(1000)}})
	}
	var out bytes.Buffer
	err := flow.Export(&out, flow.ExportHeader{Node: "landscape", Exported: time.Now()}, list)
	return out.String(), err
}

// BenchmarkFrames moves the map of 500 services and 5,000 edges for two seconds a case, and takes the median time
// between two frames.
func BenchmarkFrames(b *testing.B) {
	s := newShop(b)
	data, err := landscape(500, 5000)
	must(b, err)
	_, err = s.client.ImportEdges(context.Background(), api.ImportRequest{Name: "landscape.jsonl", Data: data})
	must(b, err)
	page := openMap(b, s.Bin, s.Socket(), 0)
	for _, c := range []struct{ what, open string }{
		{"folded", ""},
		{"one-namespace-open", `.card.namespace[data-card="team-07"]`},
	} {
		b.Run(c.what, func(b *testing.B) {
			if c.open != "" {
				page.until("unfolded", fmt.Sprintf(`(cards => (cards.forEach(c => c.click()), cards.length === 0))(document.querySelectorAll(%q))`, c.open))
			}
			page.until("the layout", `document.querySelector(".map[aria-busy=false]")`)
			page.until("near enough to be moved", `(document.querySelector("[aria-label='Zoom in']").click(),
				(m => m.scrollWidth > m.clientWidth + 200 && m.scrollHeight > m.clientHeight + 200)(document.querySelector(".map")))`)
			rate := 0.0
			for range b.N {
				page.until("two seconds of moving", `(() => {
					const map = document.querySelector(".map"), times = [];
					window.rate = undefined;
					const step = now => {
						map.scrollTo(300 + 300 * Math.sin(times.length / 9), 300 + 300 * Math.cos(times.length / 9));
						times.push(now);
						if (now < times[0] + 2000) return requestAnimationFrame(step);
						const gaps = times.slice(1).map((t, i) => t - times[i]).sort((a, b) => a - b);
						window.rate = 1000 / gaps[gaps.length >> 1];
					};
					requestAnimationFrame(step);
					return true;
				})()`)
				page.until("a rate", "window.rate")
				if rate, err = ask[float64](page, "window.rate"); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(rate, "frames/s")
			b.ReportMetric(0, "ns/op")
		})
	}
}
