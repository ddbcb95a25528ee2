package server

import (
	"context"
	"net/http"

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
	m.HandleFunc("GET "+api.PathStatus, serveGet(s, b.Status))
	m.HandleFunc("GET "+api.PathWorkloads, serveGet(s, b.Workloads))
	m.HandleFunc("GET "+api.PathRules, s.rules)
	m.HandleFunc("GET "+api.PathFlows, s.flows)
	m.HandleFunc("GET "+api.PathNames, serveGet(s, b.Names))
	m.HandleFunc("GET "+api.PathGraph, s.graph)
	m.HandleFunc("GET "+api.PathPolicies, serveGet(s, b.Policies))
	m.HandleFunc("POST "+api.PathPolicies, serveJSON(s, b.Apply))
	m.HandleFunc("DELETE "+api.PathPolicies, s.deletePolicy)
	m.HandleFunc("GET "+api.PathGenerate, s.generate)
	m.HandleFunc("POST "+api.PathPreview, serveJSON(s, b.Preview))
	m.HandleFunc("GET "+api.PathHistory, s.history)
	m.HandleFunc("POST "+api.PathConfirm, serveJSON(s, b.Confirm))
	m.HandleFunc("GET "+api.PathModes, serveGet(s, b.Modes))
	m.HandleFunc("PUT "+api.PathModes, serveJSON(s, b.SetMode))
	m.HandleFunc("GET "+api.PathAlerts, s.alerts)
	m.HandleFunc("POST "+api.PathExplain, serveJSON(s, b.Explain))
	m.HandleFunc("POST "+api.PathTrace, serveJSON(s, b.Trace))
	m.HandleFunc("GET "+api.PathCluster, serveGet(s, b.ClusterStatus))
	m.HandleFunc("POST "+api.PathClusterKeys, serveJSON(s, b.ClusterKeys))
	m.HandleFunc("GET "+api.PathClusterForce, serveGet(s, b.ClusterForce))
	m.HandleFunc("POST "+api.PathClusterForget, serveJSON(s, b.ClusterForget))
	m.HandleFunc("POST "+api.PathClusterLeave, serveJSON(s, b.ClusterLeave))
	m.HandleFunc("POST "+api.PathCNI, s.cni)
	m.HandleFunc(profileRoute, s.profile)
	s.addOptionalRoutes(m)
	m.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, r, api.Errorf(api.NotFound, "%s %s: no such path or method", r.Method, r.URL.Path))
	})
	return m
}

// addOptionalRoutes adds the routes of the extensions that the backend implements.
func (s *Server) addOptionalRoutes(m *http.ServeMux) {
	b := s.backend
	if b, ok := b.(LearningBackend); ok {
		m.HandleFunc("GET "+api.PathLearning, serveGet(s, b.Learning))
		m.HandleFunc("GET "+api.PathReview, serveGet(s, b.Review))
		m.HandleFunc("POST "+api.PathReview, serveJSON(s, b.Decide))
		m.HandleFunc("GET "+api.PathEdges, s.exportEdges)
		m.HandleFunc("POST "+api.PathEdges, serveJSON(s, b.ImportEdges))
	}
	if b, ok := b.(ruleChecker); ok {
		m.HandleFunc("GET "+api.PathRuleCheck, serveGet(s, b.CheckRules))
	}
	if b, ok := b.(objectHistoryReader); ok {
		m.HandleFunc("GET "+api.PathObjectHistory, serveGet(s, b.ObjectHistory))
	}
	if b, ok := b.(recordReader); ok {
		m.HandleFunc("POST "+api.PathRecords, serveJSON(s, b.Records))
	}
	if b, ok := b.(lookupLister); ok {
		m.HandleFunc("GET "+api.PathLookups, serveGet(s, b.Lookups))
	}
	if _, ok := b.(serviceLister); ok {
		m.HandleFunc("GET "+api.PathServices, s.services)
	}
	if b, ok := b.(routeLister); ok {
		m.HandleFunc("GET "+api.PathRoutes, serveGet(s, b.Routes))
	}
	if b, ok := b.(proposer); ok {
		m.HandleFunc("POST "+api.PathProposal, serveJSON(s, b.Propose))
	}
	if b, ok := b.(patcher); ok {
		m.HandleFunc("POST "+api.PathPatch, serveJSON(s, b.Patch))
	}
	if b, ok := b.(exposureMeasurer); ok {
		m.HandleFunc("POST "+api.PathExposure, serveJSON(s, b.Exposure))
	}
	if b, ok := b.(edgeForgetter); ok {
		m.HandleFunc("POST "+api.PathEdgesForget, serveJSON(s, b.ForgetEdges))
	}
	if b, ok := b.(quarantiner); ok {
		m.HandleFunc("GET "+api.PathQuarantines, serveGet(s, b.Quarantines))
		m.HandleFunc("POST "+api.PathQuarantines, serveJSON(s, b.Quarantine))
	}
	if b, ok := b.(AlertBackend); ok {
		m.HandleFunc("POST "+api.PathAlertMark, serveJSON(s, b.MarkAlert))
		m.HandleFunc("POST "+api.PathAlertChange, serveJSON(s, b.AlertChange))
	}
	if b, ok := b.(captureReader); ok {
		m.HandleFunc("POST "+api.PathCaptures, serveJSON(s, b.Captures))
		m.HandleFunc("POST "+api.PathCaptureRead, serveJSON(s, b.ReadCapture))
	}
	if b, ok := b.(AuditBackend); ok {
		m.HandleFunc("GET "+api.PathAudit, s.audit)
		m.HandleFunc("GET "+api.PathAuditVerify, serveGet(s, b.VerifyAudit))
	}
	if b, ok := b.(AdoptBackend); ok {
		m.HandleFunc("GET "+api.PathUnprotected, serveGet(s, b.Unprotected))
		m.HandleFunc("POST "+api.PathUnprotected, serveJSON(s, b.Adopt))
	}
}

// serveGet serves a GET without parameters.
func serveGet[T any](s *Server, call func(context.Context) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if q := parseQuery(r); q.err != nil {
			s.fail(w, r, q.err)
			return
		}
		v, err := call(r.Context())
		s.answer(w, r, v, err)
	}
}

// serveJSON serves a call with a JSON body.
func serveJSON[Q, A any](s *Server, call func(context.Context, Q) (A, error)) http.HandlerFunc {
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
