package web

import (
	"compress/gzip"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

// visitor is a browser that may or may not have the session.
type visitor struct {
	t      *testing.T
	page   http.Handler
	cookie *http.Cookie
}

func (v *visitor) ask(method, path string, change ...func(*http.Request)) *http.Response {
	v.t.Helper()
	r := httptest.NewRequest(method, "http://127.0.0.1:4711"+path, strings.NewReader("{}"))
	if v.cookie != nil {
		r.AddCookie(v.cookie)
	}
	for _, f := range change {
		f(r)
	}
	w := httptest.NewRecorder()
	v.page.ServeHTTP(w, r)
	return w.Result()
}

// daemon answers on a unix socket with the path that it was asked for, and whether a cookie came.
func daemon(t *testing.T) string {
	socket := filepath.Join(t.TempDir(), "api.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Method+" "+r.URL.String()+" cookies="+r.Header.Get("Cookie"))
	})}
	go func() { _ = s.Serve(l) }() // ends with Close
	t.Cleanup(func() { s.Close() })
	return socket
}

func TestLinkWorksOnce(t *testing.T) {
	p := New(daemon(t))
	v := &visitor{t: t, page: p}
	if got := v.ask("GET", "/open/WRONG").StatusCode; got != http.StatusForbidden {
		t.Errorf("a wrong link: %d, want 403", got)
	}
	first := v.ask("GET", p.Link())
	if first.StatusCode != http.StatusOK || len(first.Cookies()) != 1 {
		t.Fatalf("the link: %d with %d cookies, want 200 and one", first.StatusCode, len(first.Cookies()))
	}
	c := first.Cookies()[0]
	if !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Path != p.home {
		t.Errorf("cookie %v: want HttpOnly, SameSite=Strict, Path=%s", c, p.home)
	}
	if again := v.ask("GET", p.Link()); again.StatusCode != http.StatusForbidden || len(again.Cookies()) != 0 {
		t.Errorf("the link again: %d with %d cookies, want 403 and none", again.StatusCode, len(again.Cookies()))
	}
}

func TestWhoMayCall(t *testing.T) {
	p := New(daemon(t))
	v := &visitor{t: t, page: p}
	known := v.ask("GET", p.Link()).Cookies()[0]
	header := func(k, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(k, value) }
	}
	host := func(name string) func(*http.Request) { return func(r *http.Request) { r.Host = name } }
	for _, c := range []struct {
		what, method, path string
		cookie             *http.Cookie
		change             func(*http.Request)
		want               int
		body               string // its beginning
	}{
		{"the page", "GET", "", known, nil, 200, "<!doctype html>"},
		{"the page without a session", "GET", "", nil, nil, 403, "no session"},
		{"a forged session", "GET", "", &http.Cookie{Name: cookie, Value: "x"}, nil, 403, "no session"},
		{"the API", "GET", "v1/flows?follow=true", known, nil, 200, "GET /v1/flows?follow=true cookies=\n"},
		{"the API without a session", "GET", "v1/graph", nil, nil, 403, "no session"},
		{"a change by the page", "POST", "v1/policies", known, header("Origin", "http://127.0.0.1:4711"), 200, "POST /v1/policies"},
		{"a change by another port", "POST", "v1/policies", known, header("Origin", "http://127.0.0.1:3000"), 403, "no session"},
		{"a change by nobody knows whom", "POST", "v1/policies", known, nil, 403, "no session"},
		{"reading by another port", "GET", "v1/graph", known, header("Origin", "http://localhost:3000"), 403, "no session"},
		{"a forwarded port", "GET", "", known, host("localhost:8080"), 200, "<!doctype html>"},
		{"IPv6", "GET", "", known, host("[::1]:8080"), 200, "<!doctype html>"},
		{"a name that was made to point here", "GET", "", known, host("map.example.com:4711"), 421, "open this page through localhost"},
		{"the container runtime's call", "POST", "v1/cni", known, header("Origin", "http://127.0.0.1:4711"), 404, "404"},
		{"the cluster's keys", "POST", "v1/cluster/keys", known, header("Origin", "http://127.0.0.1:4711"), 404, "404"},
	} {
		v.cookie = c.cookie
		if c.change == nil {
			c.change = func(*http.Request) {}
		}
		r := v.ask(c.method, p.home+c.path, c.change)
		body, _ := io.ReadAll(r.Body)
		if r.StatusCode != c.want || !strings.HasPrefix(string(body)+"\n", c.body) {
			t.Errorf("%s: %d %.60q, want %d %q", c.what, r.StatusCode, body, c.want, c.body)
		}
		if policy := r.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") {
			t.Errorf("%s: Content-Security-Policy %q", c.what, policy)
		}
	}
}

// What is asked for again and again is compressed, streams are not.
func TestCompressed(t *testing.T) {
	p := New(daemon(t))
	v := &visitor{t: t, page: p}
	v.cookie = v.ask("GET", p.Link()).Cookies()[0]
	zips := func(r *http.Request) { r.Header.Set("Accept-Encoding", "gzip, br") }
	for path, want := range map[string]string{"": "<!doctype html>", "page.js": "", "v1/graph": "GET /v1/graph ", "v1/flows?follow=true": ""} {
		r := v.ask("GET", p.home+path, zips)
		if strings.HasPrefix(path, "v1/flows") {
			if is := r.Header.Get("Content-Encoding"); is != "" {
				t.Errorf("a stream is sent as %s", is)
			}
			continue
		}
		z, err := gzip.NewReader(r.Body)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if text, err := io.ReadAll(z); err != nil || !strings.HasPrefix(string(text), want) || r.Header.Get("Content-Length") != "" {
			t.Errorf("%s: %.60q, %v, header %v", path, text, err, r.Header)
		}
	}
}

// The large scripts are stored compressed, and a client gets them in an encoding that it accepts.
func TestStoredScripts(t *testing.T) {
	p := New(daemon(t))
	v := &visitor{t: t, page: p}
	v.cookie = v.ask("GET", p.Link()).Cookies()[0]
	for _, name := range []string{"code.js", "elk-worker.min.js"} {
		plain := v.ask("GET", p.home+name)
		want, _ := io.ReadAll(plain.Body)
		if h := plain.Header; h.Get("Content-Encoding") != "" || !strings.HasPrefix(h.Get("Content-Type"), "text/javascript") {
			t.Errorf("%s: got the header %v, want an uncompressed script", name, h)
		}

		r := v.ask("GET", p.home+name, func(r *http.Request) { r.Header.Set("Accept-Encoding", "gzip") })
		z, err := gzip.NewReader(r.Body)
		if err != nil || r.Header.Get("Content-Encoding") != "gzip" {
			t.Fatalf("%s: got %v and the header %v, want gzip", name, err, r.Header)
		}
		if got, err := io.ReadAll(z); err != nil || string(got) != string(want) || !strings.Contains(string(got), "function") {
			t.Errorf("%s: got %.40q and %v, want the script %.40q", name, got, err, want)
		}
	}
}

func TestLicenses(t *testing.T) {
	text, err := dist.ReadFile("dist/licences.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"## preact", "## elkjs", "Eclipse Public License - v 2.0", "https://github.com/kieler/elkjs"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("licences.md lacks %q", want)
		}
	}
}

// A daemon that is away is told as every error of the API is.
func TestDaemonAway(t *testing.T) {
	p := New(filepath.Join(t.TempDir(), "none.sock"))
	v := &visitor{t: t, page: p}
	v.cookie = v.ask("GET", p.Link()).Cookies()[0]
	r := v.ask("GET", p.home+"v1/graph")
	body, _ := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusServiceUnavailable || !strings.HasPrefix(string(body), `{"code":"not-ready","message":"the daemon at `) {
		t.Errorf("%d %s", r.StatusCode, body)
	}
}

// lateTransport answers before it looks for the end of a request, as [http.Transport] can on a busy machine. Like that, it
// aborts the response if it gets an error.
type lateTransport struct{ answered <-chan struct{} }

func (l lateTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if _, err := io.CopyN(io.Discard, r.Body, r.ContentLength); err != nil {
		return nil, err
	}
	body, w := io.Pipe()
	go func() {
		_, _ = io.WriteString(w, "answer")
		<-l.answered
		_, err := io.Copy(io.Discard, r.Body)
		w.CloseWithError(err)
	}()
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: body}, nil
}

func TestEarlyResponseIsComplete(t *testing.T) {
	answered := make(chan struct{})
	p := NewWithTransport("the daemon", lateTransport{answered})
	server := httptest.NewServer(p)
	defer server.Close()

	r, err := http.NewRequest("POST", server.URL+p.home+"v1/preview", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	r.AddCookie(&http.Cookie{Name: cookie, Value: p.session})
	r.Header.Set("Origin", server.URL)
	response, err := server.Client().Do(r)
	close(answered)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if got, err := io.ReadAll(response.Body); string(got) != "answer" || err != nil {
		t.Errorf("got %q, %v; want the whole answer", got, err)
	}
}
