// Package webhook serves the admission webhook that previews changes to policies, mode labels and routes as kubectl
// warnings. It allows every request.
//
// The API server authenticates with a token in the path. It presents a client certificate only if its operator
// configures one, which managed clusters do not allow.
package webhook

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	admissionv1 "k8s.io/api/admission/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/httpserve"
	"github.com/bulkhead-firewall/bulkhead/internal/node/serve/query"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
)

const (
	// responseTimeout leaves a margin for the network within the API server's timeout of 2 seconds.
	responseTimeout = 1500 * time.Millisecond
	// maxPreviews limits the previews that are computed at the same time.
	maxPreviews = 4
	// maxRequest is the size limit of a request, which has two versions of an object of up to 3 MiB.
	maxRequest = 7 << 20
)

// Webhook answers admission requests. It does nothing unless kubernetes.webhook is configured.
type Webhook struct {
	cfg        *config.Config
	log        *slog.Logger
	now        func() time.Time
	health     *health.Status
	desired    *desired.State
	kubernetes *kubesync.API
	http       *httpserve.Server
	query      *query.Service

	credentials atomic.Pointer[credentials] // nil until the Secret has valid ones
	surveys     *surveys
	previews    chan preview
}

// preview is a request that waits for a worker.
type preview struct {
	ctx      context.Context
	request  *request
	warnings chan<- []string // size 1
}

// New creates the Webhook.
func New(e env.Env, desired *desired.State, kubernetes *kubesync.API, server *httpserve.Server, query *query.Service) *Webhook {
	return &Webhook{
		cfg:        e.Config,
		log:        e.Log,
		now:        e.Now,
		health:     e.Health,
		desired:    desired,
		kubernetes: kubernetes,
		http:       server,
		query:      query,
		surveys:    newSurveys(query),
		previews:   make(chan preview),
	}
}

// Run serves the webhook and maintains its credentials until ctx ends.
func (w *Webhook) Run(ctx context.Context) error {
	if w.cfg.Kubernetes == nil || w.cfg.Kubernetes.Webhook == "" {
		return nil
	}
	var workers sync.WaitGroup
	for range maxPreviews {
		workers.Go(func() { w.work(ctx) })
	}
	routine.All(ctx, w.listen, w.surveys.run, w.watchSecret, w.register)
	workers.Wait()
	return nil
}

// objectName returns the namespace and the name of the webhook's Service and Secret. The
// ValidatingWebhookConfiguration has the same name.
func (w *Webhook) objectName() (namespace, name string) {
	namespace, name, _ = strings.Cut(w.cfg.Kubernetes.DaemonSet, "/")
	return namespace, name + "-webhook"
}

func (w *Webhook) listen(ctx context.Context) {
	certificate := func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		if c := w.credentials.Load(); c != nil {
			return &c.pair, nil
		}
		return nil, errors.New("no certificate yet")
	}
	address := string(w.cfg.Kubernetes.Webhook)
	w.http.KeepListening(ctx, "webhook", "kubectl shows no previews from this node", address, func() (*http.Server, error) {
		return &http.Server{
			Handler:        http.HandlerFunc(w.serve),
			TLSConfig:      &tls.Config{GetCertificate: certificate, MinVersion: tls.VersionTLS12},
			ReadTimeout:    5 * time.Second,
			WriteTimeout:   5 * time.Second,
			IdleTimeout:    2 * time.Minute,
			MaxHeaderBytes: 16 << 10,
			ErrorLog:       slog.NewLogLogger(w.log.Handler(), slog.LevelDebug), // failed handshakes must not fill the log
		}, nil
	})
}

func (w *Webhook) serve(rw http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), responseTimeout)
	defer cancel()
	c := w.credentials.Load()
	hasToken := c != nil && subtle.ConstantTimeCompare([]byte(r.URL.Path), []byte(c.path())) == 1
	if !hasToken {
		http.NotFound(rw, r)
		return
	}
	var review admissionv1.AdmissionReview
	body := http.MaxBytesReader(rw, r.Body, maxRequest)
	if err := json.NewDecoder(body).Decode(&review); err != nil || review.Request == nil {
		http.Error(rw, "want an AdmissionReview with a request", http.StatusBadRequest)
		return
	}
	review.Response = &admissionv1.AdmissionResponse{
		UID:      review.Request.UID,
		Allowed:  true,
		Warnings: w.review(ctx, review.Request),
	}
	review.Request = nil
	rw.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(rw).Encode(&review) // the API server ignores a failed call
}

// review returns the warnings of a request when they are ready or ctx ends.
func (w *Webhook) review(ctx context.Context, r *admissionv1.AdmissionRequest) []string {
	if r.Resource.Resource == "leases" { // the dry run of reachable
		return []string{reachedWarning}
	}
	c, err := readChange(r)
	if err != nil {
		return printable([]string{"Bulkhead has no preview of this change: " + err.Error()})
	}
	if c == nil {
		return nil
	}
	result := make(chan []string, 1)
	select {
	case w.previews <- preview{ctx, c, result}:
	case <-ctx.Done(): // the next select reports the timeout
	}
	select {
	case warnings := <-result:
		return warnings
	case <-ctx.Done():
		return []string{"Bulkhead could not preview this change in time, so it may deny connections; " + previewHint}
	}
}

func (w *Webhook) work(ctx context.Context) {
	for {
		select {
		case p := <-w.previews:
			p.warnings <- printable(w.warnings(p.ctx, p.request))
		case <-ctx.Done():
			return
		}
	}
}
