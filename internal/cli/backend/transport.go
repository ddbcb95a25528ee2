package backend

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/backend/team"
	"github.com/bulkhead-firewall/bulkhead/internal/model/policyhistory"
)

// maxBody limits a request body, which may come from a browser.
const maxBody = 64 << 20

// RoundTrip implements http.RoundTripper.
func (b *Cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	switch r.Method + " " + r.URL.Path {
	case "POST " + api.PathPreview:
		return serve(r, b.preview)
	case "POST " + api.PathExposure:
		return serve(r, b.exposure)
	case "POST " + api.PathProposal:
		return serve(r, b.propose)
	case "POST " + api.PathPatch:
		return serve(r, b.patch)
	case "POST " + api.PathExplain:
		return serve(r, b.explain)
	case "POST " + api.PathPolicies:
		return serve(r, b.apply)
	case "DELETE " + api.PathPolicies:
		q := r.URL.Query()
		name := api.PolicyName{Kind: q.Get("kind"), Namespace: q.Get("namespace"), Name: q.Get("name")}
		return respond(b.apply(r.Context(), api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{name}}))
	case "PUT " + api.PathModes:
		return serve(r, b.setMode)
	case "POST " + api.PathQuarantines:
		return serve(r, b.quarantine)
	case "GET " + api.PathQuarantines:
		return respond(b.quarantines(r.Context()))
	case "POST " + api.PathConfirm:
		return serve(r, b.confirm)
	case "POST " + api.PathAlertChange:
		return serve(r, b.alertChange)
	case "GET " + api.PathHistory:
		q := r.URL.Query()
		if !q.Has("generation") {
			limit, _ := strconv.Atoi(q.Get("limit"))
			return respond(b.policyHistory(r.Context(), limit))
		}
		if number, _ := strconv.ParseUint(q.Get("generation"), 10, 64); number >= policyhistory.FirstObjectChange {
			return respond(b.objectChange(r.Context(), number))
		}
	case "POST " + api.PathRecords:
		return b.records(r)
	case "GET " + api.PathStatus:
		return b.status(r)
	}
	return b.forward(r)
}

// forward sends a request to a daemon. Once RBAC has denied that, the ServiceGraphs answer instead.
func (b *Cluster) forward(r *http.Request) (*http.Response, error) {
	if b.graphs.Load() == nil {
		resp, err := b.tunnel.RoundTrip(r)
		if !api.HasCode(err, api.Denied) {
			return resp, err
		}
		b.graphs.Store(&team.Graphs{
			Kube:            b.kube.Client,
			Denied:          err,
			Namespace:       b.options.Scope,
			DaemonNamespace: b.options.DaemonNamespace,
			Warn:            b.options.Warn,
			Now:             b.options.Now,
		})
	}
	resp, err := respond(b.graphs.Load().Answer(r))
	if err == nil {
		// The coverage is empty because the graphs report missing data through Options.Warn, and do not name nodes.
		resp.Header.Set(api.HeaderCoverage, "{}")
	}
	return resp, err
}

// Caveats returns the reasons why the answers so far may be outdated. There are none if they came from a daemon.
func (b *Cluster) Caveats(ctx context.Context) ([]string, error) {
	if b == nil || b.graphs.Load() == nil {
		return nil, nil
	}
	return b.graphs.Load().Caveats(ctx)
}

// forwarder is the transport of Cluster.daemon.
type forwarder struct{ *Cluster }

func (f forwarder) RoundTrip(r *http.Request) (*http.Response, error) { return f.forward(r) }

// CloseIdleConnections ends the idle tunnels.
func (b *Cluster) CloseIdleConnections() { (&http.Client{Transport: b.tunnel}).CloseIdleConnections() }

// status adds the state of this process's confirmation to the daemon's status.
func (b *Cluster) status(r *http.Request) (*http.Response, error) {
	waiting := b.pending.Row()
	rollbackErr := b.pending.failure()
	resp, err := b.forward(r)
	nothingToAdd := waiting == nil && rollbackErr == nil
	if err != nil || resp.StatusCode != http.StatusOK || nothingToAdd {
		return resp, err
	}
	defer resp.Body.Close()
	var status api.Status
	err = json.NewDecoder(resp.Body).Decode(&status)
	if waiting != nil {
		status.Pending = waiting
	}
	if rollbackErr != nil {
		status.Warnings = append(status.Warnings, rollbackErr.Error())
	}
	return respondInstead(resp, status, err)
}

// respondInstead is like respond, with the headers of a daemon's response.
func respondInstead[A any](resp *http.Response, answer A, err error) (*http.Response, error) {
	out, err := respond(answer, err)
	if err == nil {
		out.Header = resp.Header
		out.Header.Del("Content-Length")
	}
	return out, err
}

// serve decodes the JSON body of a request, passes it to call, and encodes the result.
func serve[Q, A any](r *http.Request, call func(context.Context, Q) (A, error)) (*http.Response, error) {
	if r.Body == nil {
		return nil, api.Errorf(api.BadRequest, "%s %s: no body", r.Method, r.URL.Path)
	}
	defer r.Body.Close()
	var request Q
	decoder := json.NewDecoder(io.LimitReader(r.Body, maxBody))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&request); err != nil {
		return nil, api.Errorf(api.BadRequest, "%s %s: %v", r.Method, r.URL.Path, err)
	}
	return respond(call(r.Context(), request))
}

// respond encodes a result as a response: a string as YAML, any other value as JSON. It returns an error as a transport
// error, because the API client and the server of "bulkhead ui" pass an *api.Error on unchanged.
func respond[A any](answer A, err error) (*http.Response, error) {
	if err != nil {
		return nil, err
	}
	text, isText := any(answer).(string)
	data := []byte(text)
	contentType := "text/yaml"
	if !isText {
		contentType = "application/json"
		if data, err = json.Marshal(answer); err != nil {
			return nil, err
		}
	}
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {contentType}},
		Body: io.NopCloser(bytes.NewReader(data)), ContentLength: int64(len(data)),
	}, nil
}
