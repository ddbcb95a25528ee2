package config

import (
	"fmt"
	"net/netip"
	"net/url"
	"strings"
)

// CollectorURL is the HTTP address of an OpenTelemetry collector; "" is none.
type CollectorURL string

// UnmarshalText reads http://host:port or https.
func (c *CollectorURL) UnmarshalText(text []byte) error {
	if len(text) > 0 && !isHTTPURL(string(text)) {
		return fmt.Errorf("want the URL of an OpenTelemetry collector, such as http://127.0.0.1:4318")
	}
	*c = CollectorURL(strings.TrimSuffix(string(text), "/"))
	return nil
}

func isHTTPURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return false
	}
	return u.Scheme == "http" || u.Scheme == "https"
}

// ListenAddress is "address:port", or ":port" for all addresses. The empty string disables the listener.
type ListenAddress string

// UnmarshalText reads an address with its port.
func (l *ListenAddress) UnmarshalText(text []byte) error {
	*l = ListenAddress(text)
	if len(text) == 0 {
		return nil
	}
	at := string(text)
	if at[0] == ':' {
		at = "0.0.0.0" + at
	}
	if a, err := netip.ParseAddrPort(at); err != nil || a.Port() == 0 {
		return fmt.Errorf("%q: want address:port, such as 127.0.0.1:10270, or :port for all addresses", text)
	}
	return nil
}
