package sink

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// webhookSink posts each alert to a URL, signed according to the Standard Webhooks specification.
type webhookSink struct{ poster }

func (w *webhookSink) Deliver(ctx context.Context, m *Message) error {
	body, contentType, err := m.encode(w.cfg.Format)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	err = w.postSigned(ctx, m.ID, contentType, body)

	var status *StatusError
	if errors.As(err, &status) && status.Code == http.StatusRequestEntityTooLarge {
		if shorter := m.shortened(); shorter != nil {
			return w.Deliver(ctx, shorter)
		}
	}
	return err
}

// shortened returns a copy of a message with half of its connections and frames, or nil if it has none.
func (m *Message) shortened() *Message {
	if m.Details == nil || len(m.Details.Edges)+len(m.Details.Frames) == 0 {
		return nil
	}
	out, d := *m, *m.Details
	d.Edges, d.Frames = d.Edges[:len(d.Edges)/2], d.Frames[:len(d.Frames)/2]
	d.More += len(m.Details.Edges) - len(d.Edges)
	d.Advice = nil // it lists the connections again
	out.Details = &d
	return &out
}

func (w *webhookSink) postSigned(ctx context.Context, id, contentType string, body []byte) error {
	header := http.Header{}
	id = strings.ReplaceAll(id, ".", "_") // dots separate the signed fields
	now := time.Now()
	header.Set(standardwebhooks.HeaderWebhookID, id)
	header.Set(standardwebhooks.HeaderWebhookTimestamp, fmt.Sprint(now.Unix()))
	if w.cfg.SecretFile != "" {
		signature, err := w.sign(id, now, body)
		if err != nil {
			return err
		}
		header.Set(standardwebhooks.HeaderWebhookSignature, signature)
	}
	_, err := w.post(ctx, contentType, body, header)
	return err
}

// sign returns one signature per key. Empty lines separate the keys, because base64 tools wrap long ones.
func (w *webhookSink) sign(id string, now time.Time, body []byte) (string, error) {
	secret, err := os.ReadFile(w.cfg.SecretFile)
	if err != nil {
		return "", err
	}
	var signatures []string
	keys := strings.TrimSpace(strings.ReplaceAll(string(secret), "\r", ""))
	for text := range strings.SplitSeq(keys, "\n\n") {
		text = strings.TrimSpace(text)
		key, err := standardwebhooks.NewWebhook(text)
		if err != nil || text == "" {
			return "", fmt.Errorf("%s: want keys in base64, separated by one empty line; create one with: openssl rand -base64 32",
				w.cfg.SecretFile)
		}
		signature, err := key.Sign(id, now, body)
		if err != nil {
			return "", err
		}
		signatures = append(signatures, signature)
	}
	return strings.Join(signatures, " "), nil
}
