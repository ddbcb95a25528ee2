package httpserve

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
)

// TestFewFromHost: one address cannot take all connections, and a closed one makes room.
func TestFewFromHost(t *testing.T) {
	l := &limitedListener{open: map[netip.Addr]int{}}
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	for range maxFromHost {
		if !l.acquire(a) {
			t.Fatal("refused within the bound")
		}
	}
	if l.acquire(a) {
		t.Error("taken beyond the bound")
	}
	if !l.acquire(b) {
		t.Error("another address is refused")
	}
	l.release(a)
	if !l.acquire(a) {
		t.Error("no room after one left")
	}
}

// TestCertificateNames: without a proxy's header people are who their certificates say.
func TestCertificateNames(t *testing.T) {
	ca := fixture.NewAuthority(t)
	c := &sharedMap{TLS: ca.Folder(), Viewers: []string{"*"}, Operators: []string{"alice"}}
	config, err := c.tls(nil)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, err := c.admit(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		caller, _ := server.CallerOf(ctx)
		io.WriteString(w, caller.Person+" "+caller.Role.String())
	}))
	s.TLS = config
	s.StartTLS()
	t.Cleanup(s.Close)
	for name, want := range map[string]string{"alice": "alice operator", "eve": "eve viewer", "": "cannot identify the user"} {
		transport := &http.Transport{TLSClientConfig: ca.Client(ca.Pair(name))}
		_, text, err := fixture.Get(&http.Client{Transport: transport}, s.URL)
		if err != nil || !strings.HasPrefix(text, want) {
			t.Errorf("%q: %q, %v; want %q", name, text, err, want)
		}
		transport.CloseIdleConnections()
	}
}

// TestEndingCertificates verifies that there is a warning before a certificate expires.
func TestEndingCertificates(t *testing.T) {
	folder := fixture.NewAuthority(t).Folder() // valid for an hour before and after now
	cfg := config.Default()
	cfg.UI = &config.UI{TLS: folder}
	cfg.Sinks = []sink.Config{{CertFile: folder + "/tls.crt"}, {CertFile: folder + "/none"}, {CertFile: folder + "/tls.key"}}
	d := New(env.Env{Config: &cfg}, nil, nil)
	for _, c := range []struct {
		after time.Duration
		want  string
	}{
		{0, ""},
		{55 * time.Minute, "/tls.crt expires "},
		{2 * time.Hour, "/tls.crt expired "},
	} {
		d.now = func() time.Time { return time.Now().Add(c.after) }
		got := d.CertificateWarnings()
		if c.want == "" && len(got) == 0 {
			continue
		}
		if len(got) != 2 || !strings.HasPrefix(got[0], "certificate "+folder+c.want) || !strings.Contains(got[1], "/ca.crt") {
			t.Errorf("after %v: %q, want two with %q", c.after, got, c.want)
		}
	}
}
