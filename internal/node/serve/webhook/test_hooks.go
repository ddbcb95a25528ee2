package webhook

import (
	"context"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// GenerateCredentials lets tests fill the Secret.
func GenerateCredentials(host string, now time.Time) (map[string][]byte, error) {
	return generateCredentials(host, now)
}

// Effects returns the warnings for a finished plan that changes policies of a namespace.
func Effects(w *Webhook, ctx context.Context, namespace string, p *change.Plan) []string {
	return w.describe(&request{object: &live.Object{Namespace: namespace}}, p, w.query.Known(ctx), true, "would")
}
