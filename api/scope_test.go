package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// The daemon has no limit of its own, and a command can wait at a prompt for hours.
func TestCommandsAcceptReportsForAMinute(t *testing.T) {
	req := httptest.NewRequestWithContext(WithReportsSince(t.Context(), time.Now().Add(-time.Hour)), http.MethodPost, PathPreview, nil)
	sendScope(req)
	if got := req.Header.Get(HeaderMaxAge); got != "1m0s" {
		t.Errorf("got the age %q, want a minute", got)
	}
}
