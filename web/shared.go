package web

import (
	"context"
	"net/http"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Shared serves the map to every user whom identify authenticates. Unlike [Page], it needs no single-use link. identify
// returns the context in which daemon handles that user's requests. The handler must be served over TLS.
func Shared(identify func(*http.Request) (context.Context, error), daemon http.Handler) http.Handler {
	var sites http.CrossOriginProtection
	page := pageAt("/", daemon)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setSecurityHeaders(w.Header())
		ctx, err := identify(r)
		if err == nil {
			err = sites.Check(r)
		}
		if err != nil {
			refuse(w, api.Errorf(api.Denied, "%v", err))
			return
		}
		page.ServeHTTP(w, r.WithContext(ctx))
	})
}
