package sink

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/secret"
)

const (
	// sendTimeout limits the duration of one delivery.
	sendTimeout = 15 * time.Second
	// maxResponse limits the bytes that are read from a response.
	maxResponse = 64 << 10
)

// tls returns the TLS configuration for a new connection.
func (c *Config) tls() (*tls.Config, error) {
	out := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		authorities, err := secret.Authorities(c.CAFile)
		if err != nil {
			return nil, err
		}
		out.RootCAs = authorities
	}
	if c.CertFile != "" {
		cert, err := tls.LoadX509KeyPair(c.CertFile, c.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("%s, %s: %w", c.CertFile, c.KeyFile, err)
		}
		out.Certificates = []tls.Certificate{cert}
	}
	return out, nil
}

// poster sends HTTP POST requests. After a connection error it reconnects and reloads the certificate files.
type poster struct {
	cfg    Config
	path   string       // API path, appended to the configured URL
	client *http.Client // nil until the first request, and after a connection error
	mask   secret.Mask  // of the last request, for anything that quotes its response
}

// target returns the URL to post to. A URL that is a secret, such as Slack's, is read from its file each time.
func (p *poster) target() (string, error) {
	to, err := secret.Resolve(p.cfg.URL)
	if err == nil && p.path != "" {
		to = withAPIPath(to, p.path)
	}
	return to, err
}

// httpClient returns a client that does not follow redirects, because they may change the request, and send it to a URL
// that was not configured.
func (c *Config) httpClient() (*http.Client, error) {
	tlsConfig, err := c.tls()
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = tlsConfig
	return &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// post sends a request and returns the body of the response.
func (p *poster) post(ctx context.Context, contentType string, body []byte, header http.Header) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if p.client == nil {
		client, err := p.cfg.httpClient()
		if err != nil {
			return nil, err
		}
		p.client = client
	}
	to, err := p.target()
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return nil, p.describe(err)
	}
	maps.Copy(r.Header, header)
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("User-Agent", "bulkheadd")
	if err := p.cfg.addHeaders(r.Header); err != nil {
		return nil, err
	}
	p.mask = secret.Of(r, p.cfg.URL)
	response, err := p.client.Do(r)
	if err != nil {
		_ = p.Close()
		return nil, p.describe(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err != nil {
		_ = p.Close()
		return nil, p.describe(err)
	}
	return text, checkStatus(response, text, p.mask)
}

// describe returns an error of the client without the secrets of the request.
func (p *poster) describe(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the receiver did not respond within %v", sendTimeout)
	}
	return p.mask.Error(err)
}

// Close closes the idle connections. The next request opens a new one.
func (p *poster) Close() error {
	if p.client != nil {
		p.client.CloseIdleConnections()
		p.client = nil
	}
	return nil
}
