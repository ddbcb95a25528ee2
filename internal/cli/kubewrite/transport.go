package kubewrite

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// maxBody limits a request body, which may come from a browser.
const maxBody = 64 << 20

// RoundTrip implements http.RoundTripper.
func (w *Writer) RoundTrip(r *http.Request) (*http.Response, error) {
	switch r.Method + " " + r.URL.Path {
	case "POST " + api.PathPreview:
		return serve(r, w.preview)
	case "POST " + api.PathPolicies:
		return serve(r, w.apply)
	case "DELETE " + api.PathPolicies:
		q := r.URL.Query()
		name := api.PolicyName{Kind: q.Get("kind"), Namespace: q.Get("namespace"), Name: q.Get("name")}
		return respond(w.apply(r.Context(), api.ApplyRequest{Do: api.DoDelete, Names: []api.PolicyName{name}}))
	case "PUT " + api.PathModes:
		return serve(r, w.setMode)
	case "POST " + api.PathConfirm:
		return serve(r, w.confirm)
	case "POST " + api.PathAlertChange:
		return serve(r, w.alertChange)
	case "GET " + api.PathHistory:
		if number, _ := strconv.ParseUint(r.URL.Query().Get("generation"), 10, 64); number >= firstObjectChange {
			return respond(w.objectChange(r.Context(), number))
		}
		if limit, _ := strconv.Atoi(r.URL.Query().Get("limit")); !r.URL.Query().Has("generation") {
			return respond(w.history(r.Context(), limit))
		}
	case "GET " + api.PathStatus:
		return w.status(r)
	}
	return w.next.RoundTrip(r)
}

// status adds the state of this process's confirmation to the daemon's status.
func (w *Writer) status(r *http.Request) (*http.Response, error) {
	waiting, failed := w.pending.get(), w.pending.failure()
	resp, err := w.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK || waiting == nil && failed == nil {
		return resp, err
	}
	defer resp.Body.Close()
	var status api.Status
	err = json.NewDecoder(resp.Body).Decode(&status)
	if waiting != nil {
		status.Pending = waiting
	}
	if failed != nil {
		status.Warnings = append(status.Warnings, failed.Error())
	}
	out, err := respond(status, err)
	if err == nil {
		out.Header = resp.Header
		out.Header.Del("Content-Length")
	}
	return out, err
}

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

// respond returns an error as that of the transport. The API client and the map pass an *api.Error on unchanged.
func respond[A any](answer A, err error) (*http.Response, error) {
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(answer)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}},
		Body: io.NopCloser(bytes.NewReader(data)), ContentLength: int64(len(data)),
	}, nil
}
