package ui

import (
	"encoding/json"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/roottest"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
)

func TestFooterChecksNodesAgain(t *testing.T) {
	roottest.Need(t)
	var maxAge atomic.Int64
	status := func(w http.ResponseWriter, r *http.Request) {
		age, _ := time.ParseDuration(r.Header.Get(api.HeaderMaxAge))
		maxAge.Store(int64(age))
		_ = json.NewEncoder(w).Encode(api.Status{Node: "node1", Cluster: &api.Members{Alive: 3}})
	}
	c := demoShop()
	b := openLink(t, serveAPI(t, func() api.Graph { return c.Graph }, map[string]any{api.PathStatus: http.HandlerFunc(status)}))
	b.shows("footer", "checked recently")

	b.until("a later clock", `(now => Date.now = () => now() + 3600_000)(Date.now)`)
	b.shows("footer", " ago")
	b.view("idle")
	wait.Until(t, "a request that accepts reports for an hour", func() (any, bool) {
		got := time.Duration(maxAge.Load())
		return got, got >= time.Hour
	})

	b.click("Other ")
	b.shows("footer", "checked recently")
	wait.Until(t, "a request for new reports", func() (any, bool) {
		got := time.Duration(maxAge.Load())
		return got, got < time.Minute
	})
}
