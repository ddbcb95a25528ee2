package httpserve

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/web"
)

const maxPerson = 256 // bytes of a user name

// sharedMap is the service map that the ui section of the configuration describes.
type sharedMap config.UI

// routineUI serves the map until ctx ends.
func (sv *Server) routineUI(ctx context.Context, backend http.Handler) {
	c := (*sharedMap)(sv.cfg.UI)
	if c == nil {
		return
	}
	var latest atomic.Pointer[tls.Certificate]
	loadTLS := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		loaded, err := c.tls(latest.Load())
		if err == nil {
			latest.Store(&loaded.Certificates[0])
		}
		return loaded, err
	}
	sv.KeepListening(ctx, "ui", "the map is not served", string(c.Listen), func() (*http.Server, error) {
		if _, err := loadTLS(nil); err != nil {
			return nil, err
		}
		return &http.Server{
			Handler: web.Shared(c.admit, backend),
			// Load the certificates for each connection, because they can be renewed at any time.
			TLSConfig:         &tls.Config{GetConfigForClient: loadTLS},
			ReadHeaderTimeout: 5 * time.Second,
			ReadTimeout:       30 * time.Second,
			WriteTimeout:      2 * time.Minute,
			IdleTimeout:       time.Minute,
			MaxHeaderBytes:    16 << 10,
			ErrorLog:          slog.NewLogLogger(sv.log.Handler(), slog.LevelDebug), // failed connections must not fill the log
		}, nil
	})
}

// loadKeyPair reads the map's own certificate and its key.
func loadKeyPair(c *config.UI) (tls.Certificate, error) {
	return tls.LoadX509KeyPair(filepath.Join(c.TLS, "tls.crt"), filepath.Join(c.TLS, "tls.key"))
}

// tls loads the certificates. Clients need one signed by ca.crt. The previous server certificate is used while the
// files are being renewed.
func (c *sharedMap) tls(former *tls.Certificate) (*tls.Config, error) {
	own, err := loadKeyPair((*config.UI)(c))
	if err != nil {
		if former == nil {
			return nil, fmt.Errorf("ui.tls: %w", err)
		}
		own = *former
	}
	file := filepath.Join(c.TLS, "ca.crt")
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("ui.tls: %w; it is the CA for client certificates", err)
	}
	clients := x509.NewCertPool()
	if !clients.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("ui.tls: %s: contains no PEM certificate", file)
	}
	return &tls.Config{
		Certificates: []tls.Certificate{own},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    clients,
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"h2", "http/1.1"},
	}, nil
}

// admit returns the context of a person's calls.
func (c *sharedMap) admit(r *http.Request) (context.Context, error) {
	person, err := c.person(r)
	if err != nil {
		return nil, err
	}
	listedIn := func(users []string) bool { return slices.Contains(users, person) || slices.Contains(users, "*") }
	switch {
	case listedIn(c.Operators):
		return server.As(r.Context(), person, server.Operator), nil
	case listedIn(c.Viewers):
		return server.As(r.Context(), person, server.Viewer), nil
	}
	return nil, fmt.Errorf("%q is neither in ui.viewers nor in ui.operators of bulkheadd.yaml", person)
}

// person returns the name of the caller.
func (c *sharedMap) person(r *http.Request) (string, error) {
	from := "the client certificate's common name"
	names := []string{r.TLS.VerifiedChains[0][0].Subject.CommonName}
	if c.IdentityHeader != "" {
		from = "the proxy's header " + c.IdentityHeader
		names = r.Header.Values(c.IdentityHeader)
	}
	if len(names) != 1 || strings.TrimSpace(names[0]) == "" || len(names[0]) > maxPerson {
		return "", fmt.Errorf("cannot identify the user: want one name of at most %d bytes as %s", maxPerson, from)
	}
	return names[0], nil
}
