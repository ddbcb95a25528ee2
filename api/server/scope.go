package server

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// withScope passes the nodes and the namespace that a request selects to the backend, and the coverage that the backend
// reports to the response header.
func withScope(ctx context.Context, w http.ResponseWriter, r *http.Request) context.Context {
	if namespace, err := url.PathUnescape(r.Header.Get(api.HeaderNamespace)); err == nil && namespace != "" {
		ctx = api.WithNamespace(ctx, namespace)
	}
	node := r.Header.Get(api.HeaderNodes)
	if node == "" {
		return ctx
	}
	report := func(c api.Coverage) {
		text, _ := json.Marshal(c) // strings and numbers
		w.Header().Set(api.HeaderCoverage, string(text))
	}
	report(api.Coverage{Answered: 1}) // only this node, unless the backend reports more
	return api.WithScope(ctx, api.Scope{Node: node, Report: report})
}

// streamScope redirects the coverage of a stream, whose header is already sent, to a channel.
func streamScope(ctx context.Context) (context.Context, <-chan api.Coverage) {
	scope, ok := api.ScopeOf(ctx)
	if !ok {
		return ctx, nil
	}
	changes := make(chan api.Coverage)
	scope.Report = func(c api.Coverage) {
		select {
		case changes <- c:
		case <-ctx.Done():
		}
	}
	return api.WithScope(ctx, scope), changes
}
