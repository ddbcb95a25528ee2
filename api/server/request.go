package server

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// smallBody is the size up to which a body needs no reservation, so that large requests cannot delay a confirmation or
// a rollback.
const smallBody = 64 << 10

// reserve waits until the body of a request may be read. To limit memory, the large bodies of all concurrent requests
// may not exceed MaxBody bytes in total. The caller must release the reserved bytes from s.bodies.
func (s *Server) reserve(r *http.Request) (reserved int64, err error) {
	size := r.ContentLength
	switch {
	case size >= 0 && size <= smallBody:
		return 0, nil
	case size < 0 || size > s.cfg.MaxBody: // a negative length is unknown; decode reads at most MaxBody
		size = s.cfg.MaxBody
	}
	ctx, cancel := context.WithTimeout(r.Context(), reserveTimeout)
	defer cancel()
	if err := s.bodies.Acquire(ctx, size); err != nil {
		return 0, api.Errorf(api.NotReady, "%s %s: too many large requests in progress; try again", r.Method, r.URL.Path)
	}
	return size, nil
}

// decode reads a JSON body strictly: one value, no unknown field, nothing after it.
func decode(w http.ResponseWriter, r *http.Request, limit int64, v any) error {
	err := decodeOne(http.MaxBytesReader(w, r.Body, limit), v)
	var tooLarge *http.MaxBytesError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &tooLarge):
		return api.Errorf(api.TooLarge, "%s %s: body over %d bytes", r.Method, r.URL.Path, tooLarge.Limit)
	}
	return api.Errorf(api.BadRequest, "%s %s: body: %v", r.Method, r.URL.Path, err)
}

func decodeOne(body io.Reader, v any) error {
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	_, err := d.Token()
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case err == nil:
		return errors.New("more than one JSON value")
	}
	return err
}

// params are a request's query parameters. Its methods keep the first error, so that a handler checks only once.
type params struct {
	url.Values
	err error
}

// parseQuery reads the parameters of a request. Each must be known, and may occur only once.
func parseQuery(r *http.Request, known ...string) *params {
	values, err := url.ParseQuery(r.URL.RawQuery)
	p := &params{Values: values}
	if err != nil {
		p.reject("query: %v", err)
	}
	for name, list := range values {
		if !slices.Contains(known, name) {
			p.reject("%s %s: unknown parameter %q", r.Method, r.URL.Path, name)
		} else if len(list) > 1 {
			p.reject("%s: given %d times", name, len(list))
		}
	}
	return p
}

func (p *params) reject(format string, args ...any) {
	if p.err == nil {
		p.err = api.Errorf(api.BadRequest, format, args...)
	}
}

func (p *params) required(name, want string) string {
	v := p.Get(name)
	if v == "" {
		p.reject("%s: missing; want %s", name, want)
	}
	return v
}

func (p *params) flag(name string) bool {
	return p.oneOf(name, "true", "false") == "true"
}

func (p *params) count(name string) int {
	v := p.Get(name)
	if v == "" {
		return 0
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 {
		p.reject("%s %q: want a number, 0 or more", name, v)
	}
	return n
}

func (p *params) oneOf(name string, allowed ...string) string {
	v := p.Get(name)
	if v != "" && !slices.Contains(allowed, v) {
		p.reject("%s %q: want one of %v", name, v, allowed)
	}
	return v
}
