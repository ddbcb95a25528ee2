package web

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/policy/schema"
)

//go:embed all:dist
var dist embed.FS

// paths are the routes of the API that the page uses. A browser cannot reach the others, in particular those for the
// container runtime and for the cluster's keys.
var paths = []string{
	api.PathStatus, api.PathWorkloads, api.PathFlows, api.PathGraph, api.PathPolicies, api.PathGenerate, api.PathPreview,
	api.PathHistory, api.PathConfirm, api.PathModes, api.PathAlerts, api.PathAlertMark, api.PathAlertChange, api.PathExplain,
	api.PathLearning, api.PathReview, api.PathProposal, api.PathExposure, api.PathRecords, api.PathQuarantines,
}

// contentPolicy allows only the page's own resources, and prevents text from being interpreted as markup or code. The
// one trusted type is the address of the worker that lays out the map.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"worker-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types layout-worker"

const (
	cookie = "bulkhead"
	linkAt = "/open/"
)

// Page serves the map to one browser at a time: the one that was first to open its link.
type Page struct {
	page http.Handler
	// home is the URL path of the page and of its cookie. Cookies are not isolated by port: without an unguessable
	// path, the browser would send the cookie to every local server that it visits. The path alone grants no access.
	home    string
	session string // the secret value of the session cookie

	link string      // the secret part of the single-use link
	used atomic.Bool // the link has been opened
}

// New returns a page for the daemon at a socket.
func New(socket string) *Page {
	var d net.Dialer
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return d.DialContext(ctx, "unix", socket) }
	return NewWithTransport("the daemon at "+socket, &http.Transport{DialContext: dial})
}

// NewWithTransport returns a page that reaches a daemon through transport. The name stands for the daemon in errors.
func NewWithTransport(name string, transport http.RoundTripper) *Page {
	p := &Page{home: "/" + rand.Text()[:8] + "/", session: rand.Text(), link: rand.Text()}
	p.page = pageAt(p.home, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: "bulkhead"})
			r.Out.Header.Del("Cookie")
			r.Out.Header.Del(api.HeaderUser)
			r.Out.Header.Set("User-Agent", api.AgentUI) // for the audit log

			// The server closes the body when the response begins. The transport may look for its end only afterwards, and
			// an error would then abort the response.
			if r.Out.ContentLength > 0 {
				r.Out.Body = io.NopCloser(io.LimitReader(r.Out.Body, r.Out.ContentLength))
			}
		},
		Transport: transport,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			answer := api.Errorf(api.NotReady, "%s is not responding: %v", name, err)
			// If the transport returned an API error, errors.As makes that the answer.
			if errors.As(err, &answer) && answer.Patch != "" {
				answer = &api.Error{Code: answer.Code, Message: answer.Message, Details: "\n\n" + answer.Patch}
			}
			refuse(w, answer)
		},
	})
	return p
}

// pageAt serves the page's files below the path home, and passes the routes of the API that it uses to daemon.
func pageAt(home string, daemon http.Handler) http.Handler {
	built, err := fs.Sub(dist, "dist")
	if err != nil {
		panic(err) // dist is embedded
	}
	m := http.NewServeMux()
	m.Handle(home, http.StripPrefix(home, http.FileServerFS(built)))
	m.HandleFunc(home+"schema.json", func(w http.ResponseWriter, r *http.Request) {
		data := schema.Of(r.URL.Query().Get("kind"))
		if data == nil {
			data = schema.Policy()
		}
		w.Header().Set("Content-Type", "application/schema+json")
		_, _ = w.Write(data)
	})
	folder := strings.TrimSuffix(home, "/")
	for _, p := range paths {
		m.Handle(folder+p, http.StripPrefix(folder, daemon))
	}

	outer := http.NewServeMux()
	outer.Handle("/", compressed(m))
	stored, _ := fs.Glob(built, "*.js.gz") // the pattern is valid
	for _, name := range stored {
		outer.Handle("GET "+home+strings.TrimSuffix(name, ".gz"), storedScript(built, name))
	}
	return outer
}

func refuse(w http.ResponseWriter, e *api.Error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(e.HTTPStatus())
	_ = json.NewEncoder(w).Encode(e)
}

// Link returns the single-use path that opens the page.
func (p *Page) Link() string { return linkAt + p.link }

// ServeHTTP accepts only requests to a loopback host that have the link or the session cookie.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setSecurityHeaders(w.Header())
	switch {
	case !loopback(r.Host):
		http.Error(w, "open this page through localhost or a loopback address; a forwarded port also works", http.StatusMisdirectedRequest)
	case strings.HasPrefix(r.URL.Path, linkAt):
		p.open(w, r)
	case !p.mayCall(r):
		http.Error(w, "no session; run: bulkhead ui, and open the link that it prints", http.StatusForbidden)
	default:
		p.page.ServeHTTP(w, r)
	}
}

// setSecurityHeaders sets the headers that isolate the page from other origins, in both directions.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// loopback reports whether a Host header is localhost or a loopback address. Any other name may belong to an attacker
// who resolves it to this machine (DNS rebinding).
func loopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if host == "localhost" {
		return true
	}
	addr, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && addr.IsLoopback()
}

// open exchanges the link for a session cookie, once. The response loads the page with a meta refresh. A redirect would
// fail if the user clicked the link on another site, because the browser then omits a SameSite=Strict cookie from the
// redirected request. Like a redirect, the refresh keeps the link out of the browser's history.
func (p *Page) open(w http.ResponseWriter, r *http.Request) {
	valid := r.Method == http.MethodGet && same(strings.TrimPrefix(r.URL.Path, linkAt), p.link)
	if valid {
		valid = p.used.CompareAndSwap(false, true) // only a valid request uses up the link
	}
	if !valid {
		http.Error(w, "this link is invalid or was already used; to get a new one, run: bulkhead ui", http.StatusForbidden)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookie, Value: p.session, Path: p.home, HttpOnly: true, SameSite: http.SameSiteStrictMode})
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write([]byte(`<!doctype html><title>Bulkhead</title><meta http-equiv="refresh" content="0;url=` + p.home + `">`))
}

// mayCall reports whether a request has the session cookie and the page's own origin. Without an Origin header, only GET
// and HEAD are allowed.
func (p *Page) mayCall(r *http.Request) bool {
	c, err := r.Cookie(cookie)
	if err != nil || !same(c.Value, p.session) {
		return false
	}
	origin := r.Header.Get("Origin")
	if origin == "" {
		return r.Method == http.MethodGet || r.Method == http.MethodHead
	}
	return origin == "http://"+r.Host
}

func same(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
