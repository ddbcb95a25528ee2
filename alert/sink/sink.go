// Package sink delivers alerts to external systems: syslog, webhooks, Alertmanager and OpenTelemetry.
//
// A [Sink] sends one alert at a time and reports whether it was delivered. The caller is responsible for queuing,
// retries and ordering.
package sink

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// Sink delivers alerts to one receiver. Its methods are called from a single goroutine.
type Sink interface {
	// Deliver returns nil once the receiver has the message. An error that wraps ErrRejected is permanent; after any
	// other, the caller should retry.
	Deliver(context.Context, *Message) error
	Close() error
}

// Refresher is a sink to which active alerts must be resent periodically.
type Refresher interface {
	// Refresh receives the current state of all retained alerts.
	Refresh(ctx context.Context, all []alert.Alert) error
}

// ErrRejected reports that the receiver has permanently rejected a message.
var ErrRejected = errors.New("rejected")

// Message is an alert with an ID that is unique among the messages of this node.
type Message struct {
	ID      string
	Version string // version of Bulkhead
	alert.Alert

	Update bool // the receiver already has an earlier state of this alert
}

// The kinds of sinks, as the configuration names them.
const (
	Syslog       = "syslog"
	Webhook      = "webhook"
	Alertmanager = "alertmanager"
	OTLP         = "otlp"
)

// Kinds lists all kinds of sinks.
var Kinds = []string{Syslog, Webhook, Alertmanager, OTLP}

// Config configures one sink. Its files are read each time they are needed, so that a new secret needs no restart.
type Config struct {
	Kind, URL string         // syslog, webhook, alertmanager or otlp: URL of the receiver; for all but syslog also file://PATH, a file that contains the URL
	Format    string         // format: payload format for syslog and webhook: alert, cloudevents or ocsf (1.2); for webhook also slack
	Severity  alert.Severity // severity: lowest severity that is sent

	SecretFile string // secretFile: keys that sign a webhook, separated by an empty line
	TokenFile  string // tokenFile: bearer token for HTTP
	CAFile     string // caFile: for TLS, the authorities for the receiver's certificate; default: the system's authorities
	CertFile   string // certFile: the daemon's TLS client certificate
	KeyFile    string // keyFile: private key of certFile

	HeadersFile string // headersFile: additional HTTP headers, one "Name: value" per line
	Framing     string // framing: for syslog over TCP and TLS: octet-counting or newline; default: octet-counting

	Flows bool // flows: for webhook and otlp: also send the history of calls, changes and protection
}

// schemes lists the URL schemes that each kind of sink supports.
var schemes = map[string][]string{
	Syslog:       {"unix", "udp", "tcp", "tls"},
	Webhook:      {"http", "https"},
	Alertmanager: {"http", "https"},
	OTLP:         {"http", "https"},
}

// Check calls reportInvalid for each invalid value, with its configuration key.
func (c *Config) Check(reportInvalid func(key, format string, args ...any)) {
	c.checkURL(reportInvalid)
	c.checkEncoding(reportInvalid)
	if !slices.Contains(alert.Severities, c.Severity) {
		reportInvalid("severity", "%q: want low, medium, high or critical", c.Severity)
	}
	c.checkFiles(reportInvalid)
	if c.Flows && (c.Format != FormatAlert || (c.Kind != Webhook && c.Kind != OTLP)) {
		reportInvalid("flows", "supported only for otlp, and for a webhook without a format")
	}
}

func (c *Config) checkURL(reportInvalid func(key, format string, args ...any)) {
	u, err := url.Parse(c.URL)
	switch {
	case err != nil:
		reportInvalid(c.Kind, "not a URL") // err is omitted because it quotes the URL, which may contain a secret
	case u.Scheme == "file" && c.Kind != Syslog:
		if u.Host != "" || !filepath.IsAbs(u.Path) {
			reportInvalid(c.Kind, "want file:// and an absolute path, such as file:///etc/bulkhead/url")
		}
	case !slices.Contains(schemes[c.Kind], u.Scheme):
		reportInvalid(c.Kind, "want a URL that begins with %s://", strings.Join(schemes[c.Kind], "://, "))
	case u.Scheme == "unix":
		if u.Host != "" || !filepath.IsAbs(u.Path) {
			reportInvalid(c.Kind, "want unix:// and an absolute path, such as unix:///dev/log")
		}
	case u.Hostname() == "":
		reportInvalid(c.Kind, "no host")
	case c.Kind == Syslog && (u.Port() == "" || u.Path != ""):
		reportInvalid(c.Kind, "want %s://host:port", u.Scheme)
	}
}

func (c *Config) checkFiles(reportInvalid func(key, format string, args ...any)) {
	httpKinds := []string{Webhook, Alertmanager, OTLP}
	files := []struct {
		key, path string
		kinds     []string // the kinds of sinks that use the file
	}{
		{"secretFile", c.SecretFile, []string{Webhook}},
		{"tokenFile", c.TokenFile, httpKinds},
		{"headersFile", c.HeadersFile, httpKinds},
		{"caFile", c.CAFile, Kinds},
		{"certFile", c.CertFile, Kinds},
		{"keyFile", c.KeyFile, Kinds},
	}
	for _, f := range files {
		switch {
		case f.path == "": // every file is optional
		case !slices.Contains(f.kinds, c.Kind):
			reportInvalid(f.key, "not supported for %s", c.Kind)
		case !filepath.IsAbs(f.path):
			reportInvalid(f.key, "%q: want an absolute path", f.path)
		}
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		reportInvalid("certFile", "certFile and keyFile must be set together")
	}
}

func (c *Config) checkEncoding(reportInvalid func(key, format string, args ...any)) {
	switch {
	case !slices.Contains(Formats, c.Format):
		reportInvalid("format", "%q: want %s", c.Format, strings.Join(Formats, ", "))
	case !c.supportsFormat():
		reportInvalid("format", "not supported for %s", c.Kind)
	}
	switch {
	case c.Framing == "": // the default
	case c.Framing != framingOctets && c.Framing != framingNewline:
		reportInvalid("framing", "%q: want %s or %s", c.Framing, framingOctets, framingNewline)
	case !strings.HasPrefix(c.URL, "tcp:") && !strings.HasPrefix(c.URL, "tls:"):
		reportInvalid("framing", "supported only for syslog over tcp:// and tls://")
	}
}

func (c *Config) supportsFormat() bool {
	switch c.Kind {
	case Webhook:
		return true
	case Syslog:
		return c.Format != FormatSlack
	}
	return c.Format == FormatAlert
}

// Host returns the host or path of the sink's URL, without the parts that may be secret.
func (c *Config) Host() string {
	u, err := url.Parse(c.URL)
	if err != nil {
		return "?"
	}
	if u.Scheme == "unix" || u.Scheme == "file" {
		return u.Path
	}
	return u.Host
}

// Open returns a sink, which connects on its first delivery.
func Open(c Config) (Sink, error) {
	switch c.Kind {
	case Syslog:
		return &syslogSink{cfg: c}, nil
	case Webhook:
		return &webhookSink{poster{cfg: c}}, nil
	case Alertmanager:
		return &alertmanagerSink{poster: poster{cfg: c, path: "/api/v2/alerts"}, firing: map[string]*firing{}}, nil
	case OTLP:
		return &otlpSink{poster: poster{cfg: c, path: "/v1/logs"}}, nil
	}
	return nil, fmt.Errorf("sink %q: want %s", c.Kind, strings.Join(Kinds, ", "))
}

// withAPIPath appends an API path to a base URL, unless the URL already ends with that path.
func withAPIPath(base, path string) string {
	base, _, _ = strings.Cut(base, "#")
	base, query, hasQuery := strings.Cut(base, "?")
	base = strings.TrimSuffix(strings.TrimSuffix(base, "/"), path) + path
	if hasQuery {
		return base + "?" + query
	}
	return base
}
