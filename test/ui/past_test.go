package ui

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
)

// graphOfCall returns a graph in which a pod of a service has called shop/db.
func graphOfCall(service, pod string) api.Graph {
	seen := time.Now().Add(-time.Hour)
	return api.Graph{
		Nodes: []api.GraphNode{{Name: service, Kind: "service", Workloads: 1}, {Name: "shop/db", Kind: "service", Workloads: 1}},
		Edges: []api.Edge{{Client: service, Server: "shop/db", Protocol: "TCP", Port: 5432, Verdict: api.VerdictAllow, Count: 1,
			First: seen, Last: seen, Clients: []string{pod}, Servers: []string{"shop/db-1"}}},
	}
}

// serveRecord returns the link of a map on which shop/web calls now. Each request for an earlier time waits for its graph.
// The daemon knows only the ends that run now, and the service shop/job.
func serveRecord(t *testing.T, recorded <-chan api.Graph) string {
	graph := func(w http.ResponseWriter, r *http.Request) {
		g := graphOfCall("shop/web", "shop/web-1")
		if r.URL.Query().Has("recorded") {
			select {
			case g = <-recorded:
			case <-r.Context().Done():
			case <-t.Context().Done():
			}
		}
		_ = json.NewEncoder(w).Encode(g)
	}
	explain := func(w http.ResponseWriter, r *http.Request) {
		var q api.ExplainRequest
		if json.NewDecoder(r.Body).Decode(&q) != nil || !slices.Contains([]string{"shop/web", "shop/web-1", "shop/job"}, q.Client) {
			w.WriteHeader(http.StatusNotFound)
			_ = json.NewEncoder(w).Encode(api.Error{Code: api.NotFound, Message: q.Client + ": no such workload"})
			return
		}
		var x api.Explanation
		x.Ingress.Verdict, x.Ingress.Reason = "allow", "a rule for "+q.Client
		_ = json.NewEncoder(w).Encode(x)
	}
	return serveAPI(t, nil, map[string]any{
		api.PathGraph: http.HandlerFunc(graph), api.PathExplain: http.HandlerFunc(explain), api.PathRecords: api.Records{},
	})
}

// watchCards notes the cards that are visible under a past time, after every change of the page.
const watchCards = `(window.seen = new Set(), new MutationObserver(() => {
	if (!document.querySelector(".past")) return;
	for (const c of document.querySelectorAll(".card")) if (c.checkVisibility({visibilityProperty: true})) window.seen.add(c.dataset.card);
}).observe(document.body, {subtree: true, childList: true, attributes: true}), true)`

func TestPastShowsNoOtherTime(t *testing.T) {
	roottest.Need(t)
	recorded := make(chan api.Graph, 1)
	b := openLink(t, serveRecord(t, recorded))
	b.until("an observer", watchCards)

	for _, step := range []struct{ position, service string }{{"500", "shop/job"}, {"200", "shop/old"}} {
		b.until("a move of the slider", `(slider => (window.seen.clear(), slider.value = `+step.position+`,
			slider.dispatchEvent(new Event("input", {bubbles: true}))))(document.querySelector("input[type=range]"))`)
		b.shows(".past", "is loading")
		recorded <- graphOfCall(step.service, step.service+"-1")
		b.shows(".past", "as recorded")
		b.until("the call of that time", line(step.service, "shop/db", ""))

		seen, err := ask[string](b, `[...window.seen].sort().join(" ")`)
		must(t, err)
		if want := "shop/db " + step.service; seen != want {
			t.Errorf("at %s, the map has shown %q; want only %q", step.position, seen, want)
		}
	}
}

func TestCallOfDeletedPod(t *testing.T) {
	roottest.Need(t)
	recorded := make(chan api.Graph, 1)
	b := openLink(t, serveRecord(t, recorded))

	for _, step := range []struct{ position, service, want string }{
		{"500", "shop/job", "a rule for shop/job"},
		{"200", "shop/old", "no longer exists"},
	} {
		recorded <- graphOfCall(step.service, step.service+"-1")
		b.set("input[type=range]", "input", step.position)
		b.until("a click on its call", `document.querySelector('main:not(.loading) .wire[data-line^="`+step.service+` "]')
			?.dispatchEvent(new MouseEvent("click", {bubbles: true}))`)
		b.shows(".panel", step.want)
		if got := b.text(".panel"); strings.Contains(got, "no such workload") {
			t.Errorf("the panel of %s has an error: %s", step.service, got)
		}
	}
}
