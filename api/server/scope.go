package server

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// withScope returns a context that tells the backend which nodes and namespace the request's headers select. When the
// backend reports its coverage through that context, the coverage is written to the response header.
func withScope(ctx context.Context, w http.ResponseWriter, r *http.Request) context.Context {
	if namespace, err := url.PathUnescape(r.Header.Get(api.HeaderNamespace)); err == nil && namespace != "" {
		ctx = api.WithNamespace(ctx, namespace)
	}
	if age, err := time.ParseDuration(r.Header.Get(api.HeaderMaxAge)); err == nil {
		ctx = api.WithReportsSince(ctx, time.Now().Add(-age))
	}
	node := r.Header.Get(api.HeaderNodes)
	if node == "" {
		return ctx
	}
	report := func(c api.Coverage) {
		text, _ := json.Marshal(c) // cannot fail: a Coverage contains only plain values
		w.Header().Set(api.HeaderCoverage, string(text))
	}
	report(api.Coverage{Answered: 1}) // only this node, unless the backend reports more
	return api.WithScope(ctx, api.Scope{Node: node, Report: report})
}

// streamScope returns a context in which the backend's coverage reports go to the returned channel. A stream needs this
// because its response header has already been sent. The channel is nil if the request selects no nodes.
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
