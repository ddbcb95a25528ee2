// Package httpserve runs the TCP listeners of the daemon: metrics and probes, and the shared service map.
package httpserve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/env"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/health"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// Server serves the configured addresses.
type Server struct {
	cfg       *config.Config
	log       *slog.Logger
	now       func() time.Time
	registry  prometheus.Gatherer
	health    *health.Status
	dataplane *dataplane.Manager
}

// New creates the Server.
func New(e env.Env, metrics prometheus.Gatherer, dp *dataplane.Manager) *Server {
	return &Server{
		cfg:       e.Config,
		log:       e.Log,
		now:       e.Now,
		registry:  metrics,
		health:    e.Health,
		dataplane: dp,
	}
}

// Run serves until ctx ends. The service map sends its API calls to backend.
func (sv *Server) Run(ctx context.Context, backend http.Handler) {
	routine.All(ctx, sv.routineMetrics, func(ctx context.Context) { sv.routineUI(ctx, backend) })
}

const (
	// metricsTimeout limits a request from its first byte to the last of the answer.
	metricsTimeout = 10 * time.Second
	// maxConcurrentScrapes limits the scrapes that are gathered at the same time.
	maxConcurrentScrapes = 4
	// maxFromHost and maxProbing limit the connections from one address and in total.
	maxFromHost = 32
	maxProbing  = 512
)

// routineMetrics answers Prometheus and probes until ctx ends.
func (sv *Server) routineMetrics(ctx context.Context) {
	if sv.cfg.Metrics == "" {
		return
	}
	sv.KeepListening(ctx, "metrics", "metrics and probes are not served", string(sv.cfg.Metrics), func() (*http.Server, error) {
		return &http.Server{
			Handler:        sv.metricsHandler(),
			ReadTimeout:    metricsTimeout,
			WriteTimeout:   metricsTimeout,
			IdleTimeout:    time.Minute,
			MaxHeaderBytes: 16 << 10,
		}, nil
	})
}

// KeepListening serves on an address until ctx ends. After a failure, such as a port in use, it sets a status warning
// under key and retries. The text of the warning starts with consequence.
func (sv *Server) KeepListening(ctx context.Context, key, consequence, address string, server func() (*http.Server, error)) {
	for ctx.Err() == nil {
		s, err := server()
		if err == nil {
			err = sv.listenOnce(ctx, key, address, s)
		}
		sv.health.WarnIf(key, err != nil, "%s: %v", consequence, err)
		routine.Sleep(ctx, routine.RetryEvery)
	}
}

// listenOnce serves on an address until that fails or ctx ends. Open requests then have a second to finish.
func (sv *Server) listenOnce(ctx context.Context, key, address string, s *http.Server) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	sv.health.Warn(key, "") // clears the warning of an earlier attempt
	ended := make(chan struct{})
	cancelShutdown := context.AfterFunc(ctx, func() {
		defer close(ended)
		wait, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = s.Shutdown(wait)
		_ = s.Close()
	})
	l = &limitedListener{Listener: l, open: map[netip.Addr]int{}}
	if s.TLSConfig != nil {
		err = s.ServeTLS(l, "", "")
	} else {
		err = s.Serve(l)
	}
	if !errors.Is(err, http.ErrServerClosed) {
		cancelShutdown()
		return err
	}
	<-ended // Serve returns as soon as the shutdown begins
	return nil
}

// metricsHandler serves metrics, liveness and readiness.
func (sv *Server) metricsHandler() http.Handler {
	mux := http.NewServeMux()
	opts := promhttp.HandlerOpts{MaxRequestsInFlight: maxConcurrentScrapes, Timeout: metricsTimeout / 2}
	mux.Handle("GET /metrics", promhttp.HandlerFor(sv.registry, opts))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "ok: %d workloads\n", sv.dataplane.CheckLiveness())
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if why := sv.health.WhyUnready(); why != "" {
			http.Error(w, why, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return mux
}
