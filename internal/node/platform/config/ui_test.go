package config

import (
	"testing"
)

// TestUIErrors: a map that strangers could open is refused.
func TestUIErrors(t *testing.T) {
	for text, want := range map[string]string{
		"ui: {listen: ':7443', tls: /tls, viewers: ['*']}": "",
		"ui: {tls: /tls, viewers: [a]}":                    "f: ui.listen: missing; want address:port, such as :7443",
		"ui: {listen: ':7443', viewers: [a]}": `f: ui.tls: "": want the absolute path of a folder with tls.crt, tls.key, and ca.crt for client certificates: ` +
			"remote access to the map requires mutual TLS",
		"ui: {listen: ':7443', tls: /tls}":                                    `f: ui: no user has access; list users in ui.viewers or ui.operators, or "*" for all authenticated users`,
		"ui: {listen: ':7443', tls: /tls, viewers: [a], identityHeader: a b}": `f: ui.identityHeader: "a b": want the name of an HTTP header`,
		"ui: {listen: ':7443', tls: /tls, viewer: [a]}":                       "f:1:34: ui.viewer: unknown key; did you mean viewers?",
		"ui: yes": "f:1:5: ui: want a mapping of keys to values",
	} {
		_, err := Parse("f", []byte(text))
		got := ""
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}
