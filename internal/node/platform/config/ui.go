package config

import (
	"path/filepath"

	"go.yaml.in/yaml/v3"
	"golang.org/x/net/http/httpguts"
)

// UI is the ui section of the configuration, which serves the service map over the network.
type UI struct {
	Listen         ListenAddress // listen: address:port, such as :7443
	TLS            string        // tls: folder of tls.crt, tls.key, and ca.crt, which signs the clients' certificates
	IdentityHeader string        // identityHeader: HTTP header in which a proxy passes the user name; default: the client certificate's common name
	Viewers        []string      // viewers: users with read-only access; "*" for all authenticated users
	Operators      []string      // operators: users who may also change policies and modes
}

// decodeUI decodes the ui section.
func decodeUI(name, key string, value *yaml.Node, into **UI) []error {
	if value.Kind != yaml.MappingNode {
		return []error{at(name, value, "%s: want a mapping of keys to values", key)}
	}
	c := &UI{}
	*into = c
	return decodeFields(name, key+".", value, map[string]any{
		"listen":         &c.Listen,
		"tls":            &c.TLS,
		"identityHeader": &c.IdentityHeader,
		"viewers":        &c.Viewers,
		"operators":      &c.Operators,
	})
}

// check rejects a configuration that would serve the map without authentication.
func (c *UI) check(reject func(key, format string, args ...any)) {
	if c == nil {
		return
	}
	if c.Listen == "" {
		reject("ui.listen", "missing; want address:port, such as :7443")
	}
	if !filepath.IsAbs(c.TLS) {
		reject("ui.tls", "%q: want the absolute path of a folder with tls.crt, tls.key, and ca.crt for client certificates: "+
			"remote access to the map requires mutual TLS", c.TLS)
	}
	if c.IdentityHeader != "" && !httpguts.ValidHeaderFieldName(c.IdentityHeader) {
		reject("ui.identityHeader", "%q: want the name of an HTTP header", c.IdentityHeader)
	}
	if len(c.Viewers)+len(c.Operators) == 0 {
		reject("ui", "no user has access; list users in ui.viewers or ui.operators, or \"*\" for all authenticated users")
	}
}
