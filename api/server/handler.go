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
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// handler authorizes and routes requests.
func (s *Server) handler() http.Handler {
	m := s.routes()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := m.Handler(r)
		ctx, err := s.admit(r, pattern)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		m.ServeHTTP(w, r.WithContext(withScope(ctx, w, r)))
	})
}

// routes has one line for each path and method of the API.
func (s *Server) routes() *http.ServeMux {
	b := s.backend
	m := http.NewServeMux()
	m.HandleFunc("GET "+api.PathStatus, plain(s, b.Status))
	m.HandleFunc("GET "+api.PathWorkloads, plain(s, b.Workloads))
	m.HandleFunc("GET "+api.PathRules, s.rules)
	m.HandleFunc("GET "+api.PathFlows, s.flows)
	m.HandleFunc("GET "+api.PathNames, plain(s, b.Names))
	m.HandleFunc("GET "+api.PathGraph, s.graph)
	m.HandleFunc("GET "+api.PathPolicies, plain(s, b.Policies))
	m.HandleFunc("POST "+api.PathPolicies, posted(s, b.Apply))
	m.HandleFunc("DELETE "+api.PathPolicies, s.deletePolicy)
	m.HandleFunc("GET "+api.PathGenerate, s.generate)
	m.HandleFunc("POST "+api.PathPreview, posted(s, b.Preview))
	m.HandleFunc("GET "+api.PathHistory, s.history)
	m.HandleFunc("POST "+api.PathConfirm, posted(s, b.Confirm))
	m.HandleFunc("GET "+api.PathModes, plain(s, b.Modes))
	m.HandleFunc("PUT "+api.PathModes, posted(s, b.SetMode))
	m.HandleFunc("GET "+api.PathAlerts, s.alerts)
	if b, ok := b.(LearningBackend); ok {
		m.HandleFunc("GET "+api.PathLearning, plain(s, b.Learning))
		m.HandleFunc("GET "+api.PathReview, plain(s, b.Review))
		m.HandleFunc("POST "+api.PathReview, posted(s, b.Decide))
		m.HandleFunc("GET "+api.PathEdges, s.exportEdges)
		m.HandleFunc("POST "+api.PathEdges, posted(s, b.ImportEdges))
	}
	if b, ok := b.(objectHistorian); ok {
		m.HandleFunc("GET "+api.PathObjectHistory, plain(s, b.ObjectHistory))
	}
	if b, ok := b.(routeLister); ok {
		m.HandleFunc("GET "+api.PathRoutes, plain(s, b.Routes))
	}
	if b, ok := b.(proposer); ok {
		m.HandleFunc("POST "+api.PathProposal, posted(s, b.Propose))
	}
	if b, ok := b.(edgeForgetter); ok {
		m.HandleFunc("POST "+api.PathEdgesForget, posted(s, b.ForgetEdges))
	}
	if b, ok := b.(AlertBackend); ok {
		m.HandleFunc("POST "+api.PathAlertMark, posted(s, b.MarkAlert))
		m.HandleFunc("POST "+api.PathAlertChange, posted(s, b.AlertChange))
	}
	if b, ok := b.(AuditBackend); ok {
		m.HandleFunc("GET "+api.PathAudit, s.audit)
		m.HandleFunc("GET "+api.PathAuditVerify, plain(s, b.VerifyAudit))
	}
	if b, ok := b.(AdoptBackend); ok {
		m.HandleFunc("GET "+api.PathUnprotected, plain(s, b.Unprotected))
		m.HandleFunc("POST "+api.PathUnprotected, posted(s, b.Adopt))
	}
	m.HandleFunc("POST "+api.PathExplain, posted(s, b.Explain))
	m.HandleFunc("POST "+api.PathTrace, posted(s, b.Trace))
	m.HandleFunc("GET "+api.PathCluster, plain(s, b.ClusterStatus))
	m.HandleFunc("POST "+api.PathClusterKeys, posted(s, b.ClusterKeys))
	m.HandleFunc("GET "+api.PathClusterForce, plain(s, b.ClusterForce))
	m.HandleFunc("POST "+api.PathClusterForget, posted(s, b.ClusterForget))
	m.HandleFunc("POST "+api.PathClusterLeave, posted(s, b.ClusterLeave))
	m.HandleFunc("POST "+api.PathCNI, s.cni)
	m.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, r, api.Errorf(api.NotFound, "%s %s: no such path or method", r.Method, r.URL.Path))
	})
	return m
}

// exportEdges responds with the learned edges as a file.
func (s *Server) exportEdges(w http.ResponseWriter, r *http.Request) {
	_, err := query(r)
	text := ""
	if err == nil {
		text, err = s.backend.(LearningBackend).ExportEdges(r.Context())
	}
	s.text(w, r, "application/jsonl", text, err)
}

func (s *Server) audit(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "limit")
	limit := q.count("limit", &err)
	list := []api.AuditEntry(nil)
	if err == nil {
		list, err = s.backend.(AuditBackend).Audit(r.Context(), limit)
	}
	s.answer(w, r, list, err)
}

// plain serves a GET without parameters.
func plain[T any](s *Server, call func(context.Context) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, err := query(r); err != nil {
			s.fail(w, r, err)
			return
		}
		v, err := call(r.Context())
		s.answer(w, r, v, err)
	}
}

// posted serves a call with a JSON body.
func posted[Q, A any](s *Server, call func(context.Context, Q) (A, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		reserved, err := s.reserve(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		defer s.bodies.Release(reserved)
		var q Q
		if err := decode(w, r, s.cfg.MaxBody, &q); err != nil {
			s.fail(w, r, err)
			return
		}
		v, err := call(r.Context(), q)
		s.answer(w, r, v, err)
	}
}

// smallBody is the size up to which a body needs no reservation, so that large requests cannot delay a confirmation or
// a rollback.
const smallBody = 64 << 10

// reserve waits until the body of a request may be read. All large bodies together may not exceed the limit of one.
func (s *Server) reserve(r *http.Request) (int64, error) {
	size := r.ContentLength
	switch {
	case size >= 0 && size <= smallBody:
		return 0, nil
	case size < 0 || size > s.cfg.MaxBody:
		size = s.cfg.MaxBody
	}
	ctx, cancel := context.WithTimeout(r.Context(), reserveTimeout)
	defer cancel()
	if s.bodies.Acquire(ctx, size) != nil {
		return 0, api.Errorf(api.NotReady, "%s %s: too many large requests in progress; try again", r.Method, r.URL.Path)
	}
	return size, nil
}

func (s *Server) rules(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "workload", "guard")
	guard := q.flag("guard", &err)
	if err == nil && q.Get("workload") == "" {
		err = api.Errorf(api.BadRequest, "workload: missing; want an id or namespace/name")
	}
	var text string
	if err == nil {
		text, err = s.backend.Rules(r.Context(), q.Get("workload"), guard)
	}
	s.text(w, r, "text/plain; charset=utf-8", text, err)
}

// historian is a Backend that can return the graph of an earlier time. It is separate because other programs implement
// Backend.
type historian interface {
	GraphAt(ctx context.Context, at time.Time) (api.Graph, error)
}

func (s *Server) graph(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "at")
	var g api.Graph
	b, knows := s.backend.(historian)
	switch at, timeErr := time.Parse(time.RFC3339, q.Get("at")); {
	case err != nil:
	case q.Get("at") == "":
		g, err = s.backend.Graph(r.Context())
	case timeErr != nil:
		err = api.Errorf(api.BadRequest, "at %q: want a time such as 2026-01-31T23:59:00Z", q.Get("at"))
	case !knows:
		err = api.Errorf(api.BadRequest, "at: not supported by this server")
	default:
		g, err = b.GraphAt(r.Context(), at)
	}
	s.answer(w, r, g, err)
}

// openGenerator is a Backend that can leave directions without traffic open. It is separate because other programs
// implement Backend.
type openGenerator interface {
	GenerateOpen(ctx context.Context, namespace, service, format string) (string, error)
}

// optionGenerator is a Backend that supports all options of generation.
type optionGenerator interface {
	GenerateWith(ctx context.Context, r api.GenerateRequest) (string, error)
}

// proposer is a Backend that gives the reasons for generated rules.
type proposer interface {
	Propose(ctx context.Context, r api.ProposalRequest) (api.Proposal, error)
}

// objectHistorian is a Backend that remembers changes in the Kubernetes API.
type objectHistorian interface {
	ObjectHistory(ctx context.Context) (api.ObjectHistory, error)
}

// edgeForgetter is a Backend that can remove learned edges.
type edgeForgetter interface {
	ForgetEdges(ctx context.Context, r api.ForgetRequest) (api.ForgetResult, error)
}

func (s *Server) generate(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "namespace", "service", "format", "open-silent", "observed-only")
	g := api.GenerateRequest{Namespace: q.Get("namespace"), Service: q.Get("service"), Format: q.oneOf("format", &err, "native", "kubernetes"),
		OpenSilent: q.flag("open-silent", &err), ObservedOnly: q.flag("observed-only", &err)}
	all, hasAll := s.backend.(optionGenerator)
	open, hasOpen := s.backend.(openGenerator)
	var text string
	switch {
	case err != nil:
	case !g.OpenSilent && !g.ObservedOnly:
		text, err = s.backend.Generate(r.Context(), g.Namespace, g.Service, g.Format)
	case hasAll:
		text, err = all.GenerateWith(r.Context(), g)
	case g.ObservedOnly:
		err = api.Errorf(api.BadRequest, "observed-only: not supported by this server")
	case hasOpen:
		text, err = open.GenerateOpen(r.Context(), g.Namespace, g.Service, g.Format)
	default:
		err = api.Errorf(api.BadRequest, "open-silent: not supported by this server")
	}
	s.text(w, r, "text/yaml; charset=utf-8", text, err)
}

func (s *Server) flows(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "service", "verdict", "limit", "follow")
	fq := api.FlowQuery{Service: q.Get("service"), Limit: q.count("limit", &err)}
	fq.Verdict = q.oneOf("verdict", &err, "allow", "alert", "deny")
	switch follow := q.flag("follow", &err); {
	case err != nil:
		s.fail(w, r, err)
	case follow:
		stream(s, w, r, func(ctx context.Context, send func(api.Flow) error) error {
			return s.backend.FollowFlows(ctx, fq, send)
		})
	default:
		v, err := s.backend.Flows(r.Context(), fq)
		s.answer(w, r, v, err)
	}
}

func (s *Server) alerts(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "kind", "limit", "follow")
	kind := q.Get("kind")
	limit := q.count("limit", &err)
	switch follow := q.flag("follow", &err); {
	case err != nil:
		s.fail(w, r, err)
	case follow:
		stream(s, w, r, func(ctx context.Context, send func(json.RawMessage) error) error {
			return s.backend.FollowAlerts(ctx, kind, limit, send)
		})
	default:
		v, err := s.backend.Alerts(r.Context(), kind, limit)
		s.answer(w, r, v, err)
	}
}

func (s *Server) history(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "generation", "limit")
	limit := q.count("limit", &err)
	var list []api.Generation
	switch n, convErr := strconv.ParseUint(q.Get("generation"), 10, 64); {
	case err != nil:
	case q.Get("generation") == "":
		list, err = s.backend.History(r.Context(), limit)
	case convErr != nil:
		err = api.Errorf(api.BadRequest, "generation %q: want a number", q.Get("generation"))
	default:
		var one api.Generation
		one, err = s.backend.Generation(r.Context(), n)
		list = []api.Generation{one}
	}
	s.answer(w, r, list, err)
}

func (s *Server) deletePolicy(w http.ResponseWriter, r *http.Request) {
	q, err := query(r, "kind", "namespace", "name")
	if err == nil && q.Get("name") == "" {
		err = api.Errorf(api.BadRequest, "name: missing; want the policy's name")
	}
	if err == nil {
		err = s.backend.DeletePolicy(r.Context(), q.Get("kind"), q.Get("namespace"), q.Get("name"))
	}
	s.done(w, r, err)
}

func (s *Server) cni(w http.ResponseWriter, r *http.Request) {
	var q api.CNIRequest
	err := decode(w, r, s.cfg.MaxCNIBody, &q)
	if err == nil {
		err = s.backend.CNI(r.Context(), q)
	}
	s.done(w, r, err)
}

// decode reads a JSON body strictly: one value, no unknown field, nothing after it.
func decode(w http.ResponseWriter, r *http.Request, limit int64, v any) error {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err == nil {
		if _, err = d.Token(); errors.Is(err, io.EOF) {
			return nil
		} else if err == nil {
			err = errors.New("more than one JSON value")
		}
	}
	var big *http.MaxBytesError
	if errors.As(err, &big) {
		return api.Errorf(api.TooLarge, "%s %s: body over %d bytes", r.Method, r.URL.Path, big.Limit)
	}
	return api.Errorf(api.BadRequest, "%s %s: body: %v", r.Method, r.URL.Path, err)
}

// params are a request's query parameters, each at most once and none unknown.
type params struct{ url.Values }

func query(r *http.Request, known ...string) (params, error) {
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return params{}, api.Errorf(api.BadRequest, "query: %v", err)
	}
	for k, v := range q {
		if !slices.Contains(known, k) {
			return params{q}, api.Errorf(api.BadRequest, "%s %s: unknown parameter %q", r.Method, r.URL.Path, k)
		}
		if len(v) > 1 {
			return params{q}, api.Errorf(api.BadRequest, "%s: given %d times", k, len(v))
		}
	}
	return params{q}, nil
}

// The methods that read a parameter keep the first error, so that a handler checks only once.

func (p params) flag(name string, err *error) bool {
	return p.oneOf(name, err, "true", "false") == "true"
}

func (p params) count(name string, err *error) int {
	v := p.Get(name)
	if v == "" || *err != nil {
		return 0
	}
	n, convErr := strconv.Atoi(v)
	if convErr != nil || n < 0 {
		*err = api.Errorf(api.BadRequest, "%s %q: want a number, 0 or more", name, v)
	}
	return n
}

func (p params) oneOf(name string, err *error, allowed ...string) string {
	v := p.Get(name)
	if v != "" && *err == nil && !slices.Contains(allowed, v) {
		*err = api.Errorf(api.BadRequest, "%s %q: want one of %v", name, v, allowed)
	}
	return v
}
