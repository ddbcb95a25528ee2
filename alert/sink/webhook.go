package sink

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// webhookSink posts each alert to a URL, signed as the Standard Webhooks specification says.
type webhookSink struct {
	cfg    Config
	client poster
}

func (w *webhookSink) Deliver(ctx context.Context, m *Message) error {
	body, contentType, err := m.encode(w.cfg.Format)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	header := http.Header{}
	header.Set(standardwebhooks.HeaderWebhookID, m.ID)
	if w.cfg.SecretFile != "" {
		now := time.Now()
		signature, err := w.sign(m.ID, now, body)
		if err != nil {
			return err
		}
		header.Set(standardwebhooks.HeaderWebhookTimestamp, fmt.Sprint(now.Unix()))
		header.Set(standardwebhooks.HeaderWebhookSignature, signature)
	}
	_, err = w.client.post(ctx, w.cfg.URL, contentType, body, header)
	return err
}

func (w *webhookSink) sign(id string, now time.Time, body []byte) (string, error) {
	secret, err := os.ReadFile(w.cfg.SecretFile)
	if err != nil {
		return "", err
	}
	key, err := standardwebhooks.NewWebhook(strings.TrimSpace(string(secret)))
	if err != nil {
		return "", fmt.Errorf("%s: want a key in base64, for example from: openssl rand -base64 32", w.cfg.SecretFile)
	}
	return key.Sign(id, now, body)
}

func (w *webhookSink) Close() error {
	w.client.close()
	return nil
}
