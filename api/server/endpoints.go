package server

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// exportEdges responds with the learned edges as a file.
func (s *Server) exportEdges(w http.ResponseWriter, r *http.Request) {
	if q := parseQuery(r); q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	text, err := s.backend.(LearningBackend).ExportEdges(r.Context())
	s.text(w, r, "application/jsonl", text, err)
}

func (s *Server) audit(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r, "limit")
	limit := q.count("limit")
	if q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	list, err := s.backend.(AuditBackend).Audit(r.Context(), limit)
	s.answer(w, r, list, err)
}

func (s *Server) services(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r, "namespace")
	if q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	list, err := s.backend.(serviceLister).Services(r.Context(), q.Get("namespace"))
	s.answer(w, r, list, err)
}

func (s *Server) rules(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r, "workload", "guard")
	guard := q.flag("guard")
	workload := q.required("workload", "an id or namespace/name")
	if q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	text, err := s.backend.Rules(r.Context(), workload, guard)
	s.text(w, r, "text/plain; charset=utf-8", text, err)
}

func (s *Server) graph(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r, "at", "recorded")
	if q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	g, err := s.graphAt(r.Context(), q.Get("at"), q.Get("recorded"))
	s.answer(w, r, g, err)
}

// graphAt returns the known or the recorded graph of an RFC 3339 time, or the current one if both are empty.
func (s *Server) graphAt(ctx context.Context, known, recorded string) (api.Graph, error) {
	name, timestamp := "at", known
	switch {
	case known == "" && recorded == "":
		return s.backend.Graph(ctx)
	case known == "":
		name, timestamp = "recorded", recorded
	case recorded != "":
		return api.Graph{}, api.Errorf(api.BadRequest, "at and recorded: want only one of them")
	}
	at, err := time.Parse(time.RFC3339, timestamp)
	if err != nil {
		return api.Graph{}, api.Errorf(api.BadRequest, "%s %q: want a time such as 2026-01-31T23:59:00Z", name, timestamp)
	}

	if b, ok := s.backend.(pastGraphReader); ok && known != "" {
		return b.GraphAt(ctx, at)
	}
	if b, ok := s.backend.(graphRecorder); ok && recorded != "" {
		return b.RecordedGraph(ctx, at)
	}
	return api.Graph{}, api.Errorf(api.BadRequest, "%s: not supported by this server", name)
}

func (s *Server) generate(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r, "namespace", "service", "format", "open-silent", "observed-only")
	request := api.GenerateRequest{
		Namespace:    q.Get("namespace"),
		Service:      q.Get("service"),
		Format:       q.oneOf("format", "native", "kubernetes"),
		OpenSilent:   q.flag("open-silent"),
		ObservedOnly: q.flag("observed-only"),
	}
	if q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	text, err := s.generateWith(r.Context(), request)
	s.text(w, r, "text/yaml; charset=utf-8", text, err)
}

// generateWith calls a method of the backend that supports the options of a request.
func (s *Server) generateWith(ctx context.Context, g api.GenerateRequest) (string, error) {
	if !g.OpenSilent && !g.ObservedOnly {
		return s.backend.Generate(ctx, g.Namespace, g.Service, g.Format)
	}
	if b, ok := s.backend.(optionGenerator); ok {
		return b.GenerateWith(ctx, g)
	}
	if g.ObservedOnly {
		return "", api.Errorf(api.BadRequest, "observed-only: not supported by this server")
	}
	if b, ok := s.backend.(openGenerator); ok {
		return b.GenerateOpen(ctx, g.Namespace, g.Service, g.Format)
	}
	return "", api.Errorf(api.BadRequest, "open-silent: not supported by this server")
}

func (s *Server) flows(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r, "service", "verdict", "limit", "follow")
	fq := api.FlowQuery{
		Service: q.Get("service"),
		Limit:   q.count("limit"),
		Verdict: q.oneOf("verdict", "allow", "alert", "deny"),
	}
	follow := q.flag("follow")
	switch {
	case q.err != nil:
		s.fail(w, r, q.err)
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
	q := parseQuery(r, "kind", "limit", "follow")
	kind := q.Get("kind")
	limit := q.count("limit")
	follow := q.flag("follow")
	switch {
	case q.err != nil:
		s.fail(w, r, q.err)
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
	q := parseQuery(r, "generation", "limit", "namespace")
	limit := q.count("limit")
	if q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	if q.Get("generation") == "" {
		list, err := s.backend.History(api.WithNamespace(r.Context(), q.Get("namespace")), limit)
		s.answer(w, r, list, err)
		return
	}
	n, err := strconv.ParseUint(q.Get("generation"), 10, 64)
	if err != nil {
		s.fail(w, r, api.Errorf(api.BadRequest, "generation %q: want a number", q.Get("generation")))
		return
	}
	generation, err := s.backend.Generation(r.Context(), n)
	s.answer(w, r, []api.Generation{generation}, err)
}

func (s *Server) deletePolicy(w http.ResponseWriter, r *http.Request) {
	q := parseQuery(r, "kind", "namespace", "name")
	name := q.required("name", "the policy's name")
	if q.err != nil {
		s.fail(w, r, q.err)
		return
	}
	err := s.backend.DeletePolicy(r.Context(), q.Get("kind"), q.Get("namespace"), name)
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
