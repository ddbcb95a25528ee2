package daemon

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
)

// TestSharedMap: behind a TLS proxy that says who asks, people have the map with their roles. Nobody else has it.
func TestSharedMap(t *testing.T) {
	t.Parallel()
	n, ca := newNode(t), fixture.NewAuthority(t)
	folder := ca.Folder()
	d := n.start("ui: {listen: '127.0.0.1:7443', tls: " + folder + ", identityHeader: X-Person, viewers: [eve], operators: [alice]}")

	// The proxy knows people by their passwords, as one with a login page does by its cookie.
	proxyWith := func(certs ...tls.Certificate) *httptest.Server {
		transport := n.browser().Transport.(*http.Transport)
		transport.TLSClientConfig = ca.Client(certs...)
		p := httptest.NewTLSServer(&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "https", Host: "127.0.0.1:7443"})
			r.Out.Host = r.In.Host
			name, _, _ := r.In.BasicAuth()
			r.Out.Header.Set("X-Person", name)
		}})
		t.Cleanup(p.Close)
		return p
	}
	proxy, stranger := proxyWith(ca.Pair("proxy")), proxyWith()
	ask := func(through *httptest.Server, person, method, path, body, site string) (int, string) {
		t.Helper()
		r, err := http.NewRequest(method, through.URL+path, strings.NewReader(body))
		n.must(err)
		r.SetBasicAuth(person, "secret")
		r.Header.Set("Sec-Fetch-Site", site)
		r.Header.Set("X-Person", "alice") // whatever one says oneself
		answer, err := through.Client().Do(r)
		n.must(err)
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		n.must(err)
		return answer.StatusCode, string(text)
	}
	eventually(t, "the map", func() error {
		if code, text := ask(proxy, "alice", "GET", "/", "", "none"); code != http.StatusOK {
			return fmt.Errorf("%d %s", code, text)
		}
		return nil
	})
	const alertAll = `{"mode": "alert", "services": ["*"]}`
	for _, c := range []struct {
		what, person, method, path, body, site string
		code                                   int
		want                                   string
	}{
		{"the page", "eve", "GET", "/", "", "none", 200, `<div id="app">`},
		{"a viewer looks", "eve", "GET", "/v1/status", "", "same-origin", 200, `"role":"viewer"`},
		{"a viewer changes something", "eve", "POST", "/v1/policies", alertAll, "same-origin", 403, "POST /v1/policies needs the role operator, and eve has viewer"},
		{"somebody else", "mallory", "GET", "/", "", "none", 403, `\"mallory\" is neither in ui.viewers nor in ui.operators`},
		{"nobody", "", "GET", "/v1/graph", "", "same-origin", 403, "cannot identify the user"},
		{"another site, with an operator's browser", "alice", "POST", "/v1/policies", alertAll, "cross-site", 403, "cross-origin"},
		{"an operator changes something", "alice", "POST", "/v1/policies", alertAll, "same-origin", 200, `"generation":1`},
		{"the container runtime's call", "alice", "POST", "/v1/cni", "{}", "same-origin", 404, "404"},
	} {
		if code, text := ask(proxy, c.person, c.method, c.path, c.body, c.site); code != c.code || !strings.Contains(text, c.want) {
			t.Errorf("%s: %d %.200s; want %d with %s", c.what, code, text, c.code, c.want)
		}
	}
	renewed, err := os.ReadFile(filepath.Join(ca.Folder(), "tls.crt"))
	n.must(err)
	n.must(os.WriteFile(filepath.Join(folder, "tls.crt"), renewed, 0o600)) // its key is still to come
	proxy = proxyWith(ca.Pair("proxy"))
	if code, text := ask(proxy, "eve", "GET", "/", "", "none"); code != http.StatusOK {
		t.Errorf("while the certificate is renewed: %d %s", code, text)
	}
	if s, err := d.client.Status(ctx); err != nil || !strings.Contains(fmt.Sprint(s.Warnings), "private key does not match public key") {
		t.Errorf("status while the certificate is renewed: %q, %v", s.Warnings, err)
	}
	if code, _ := ask(stranger, "alice", "GET", "/", "", "none"); code != http.StatusBadGateway {
		t.Errorf("a proxy without a certificate: %d; want it to be refused", code)
	}
	if list, err := d.client.History(ctx, 1); err != nil || list[0].Who != "alice" || list[0].UID != nil {
		t.Errorf("history: %+v, %v; want alice as the author", list, err)
	}
	if list, err := d.client.Audit(ctx, 1); err != nil || list[0].Who != "alice" || list[0].From != "ui" || list[0].UID != nil {
		t.Errorf("audit log: %+v, %v; want alice at the map", list, err)
	}
}
