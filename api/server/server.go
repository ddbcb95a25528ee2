package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// Config configures a Server. Zero values select the defaults.
type Config struct {
	Socket string       // absolute path; its directory is created if necessary
	GID    int          // group of the operators, which owns the socket's file; 0: only root and the daemon's user
	Log    *slog.Logger // nil: slog.Default()

	ViewerGID int // group of the viewers; 0: none

	MaxBody    int64         // bytes of a request's body, default 64 MiB
	MaxCNIBody int64         // bytes of a CNI request's body, default 1 MiB
	Queue      int           // items that a stream's reader may be behind, default 1024
	MaxStreams int           // concurrent streams, default 64
	Write      time.Duration // how long one write may take, default 10 s
	Heartbeat  time.Duration // interval of keepalives on an idle stream, default 15 s
}

const (
	headerTimeout   = 5 * time.Second
	readTimeout     = 30 * time.Second
	answerTimeout   = 2 * time.Minute // for writing a response, not for computing it
	idleTimeout     = time.Minute
	shutdownTimeout = 5 * time.Second
	reserveTimeout  = 10 * time.Second // how long a large body waits for others
	maxHeader       = 16 << 10
)

// Server serves the API on one Unix socket.
type Server struct {
	backend Backend
	cfg     Config
	log     *slog.Logger

	lock     *os.File
	listener *net.UnixListener
	http     *http.Server

	bodies   *semaphore.Weighted // bytes of the large bodies in progress
	streams  chan struct{}       // a semaphore with one element for each open stream
	stopping chan struct{}       // closed to end all streams
	stopOnce sync.Once
}

// Open acquires the socket exclusively. Callers can then connect, and are served once Run is called. Call Open before
// changing the kernel, so that a second daemon changes nothing.
//
// It fails if the path is not a socket, or if a running daemon owns it; the error then names its PID.
func Open(cfg Config, b Backend) (*Server, error) {
	cfg = cfg.withDefaults()
	if err := checkPath(cfg.Socket); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(cfg.Socket), 0o755); err != nil {
		return nil, fmt.Errorf("own %s: %w", cfg.Socket, err)
	}
	lockFile, err := lock(cfg.Socket)
	if err != nil {
		return nil, err
	}
	listener, err := listen(cfg.Socket, cfg.GID)
	if err != nil {
		unlock(lockFile)
		return nil, err
	}
	if cfg.ViewerGID > 0 {
		if err := admitGroup(cfg.Socket, uint32(cfg.ViewerGID)); err != nil { // not a reason to leave the node without a firewall
			cfg.Log.Error("viewers cannot connect; put the socket on a file system that supports ACLs", "err", err)
		}
	}
	s := &Server{
		backend:  b,
		cfg:      cfg,
		log:      cfg.Log,
		lock:     lockFile,
		listener: listener,
		streams:  make(chan struct{}, cfg.MaxStreams),
		bodies:   semaphore.NewWeighted(cfg.MaxBody),
		stopping: make(chan struct{}),
	}
	s.http = &http.Server{
		Handler:           s.handler(),
		ConnContext:       withPeer,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      answerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
	}
	return s, nil
}

func (c Config) withDefaults() Config {
	c.Log = cmp.Or(c.Log, slog.Default())
	c.MaxBody = positiveOr(c.MaxBody, 64<<20)
	c.MaxCNIBody = positiveOr(c.MaxCNIBody, 1<<20)
	c.Queue = positiveOr(c.Queue, 1024)
	c.MaxStreams = positiveOr(c.MaxStreams, 64)
	c.Write = positiveOr(c.Write, 10*time.Second)
	c.Heartbeat = positiveOr(c.Heartbeat, 15*time.Second)
	return c
}

func positiveOr[T ~int | ~int64](v, otherwise T) T {
	if v > 0 {
		return v
	}
	return otherwise
}

// Run serves until ctx ends. It then ends the streams, waits up to 5 s for other calls, and releases the socket. It
// returns an error only if serving or closing fails.
func (s *Server) Run(ctx context.Context) error {
	served := make(chan error, 1)
	go func() { served <- s.http.Serve(s.listener) }() // ends with Close below
	select {
	case <-ctx.Done():
		err := s.Close()
		<-served
		return err
	case err := <-served:
		closeErr := s.Close()
		if errors.Is(err, http.ErrServerClosed) { // Close was called elsewhere
			return closeErr
		}
		return fmt.Errorf("serve %s: %w", s.cfg.Socket, err)
	}
}

// Close stops the server and releases the socket, even if Run was never called. It may be called more than once.
func (s *Server) Close() (err error) {
	s.stopOnce.Do(func() {
		close(s.stopping)
		// Remove the socket first, so that new callers fail immediately, and release the lock last.
		os.Remove(s.cfg.Socket)
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		err = s.http.Shutdown(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("close %s: aborted requests that were still running after %v", s.cfg.Socket, shutdownTimeout)
			s.http.Close()
		}
		s.listener.Close()
		unlock(s.lock)
	})
	return err
}
