package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

var (
	errTooSlow  = errors.New("reader too slow")
	errStopping = errors.New("daemon stops")
)

// stream responds with server-sent events. Items from run pass through a limited queue to the reader. A full queue ends
// the stream: the reader gets a last event if it resumes within the write timeout, and is disconnected otherwise.
func stream[T any](s *Server, w http.ResponseWriter, r *http.Request, run func(context.Context, func(T) error) error) {
	select {
	case s.streams <- struct{}{}:
		defer func() { <-s.streams }()
	default:
		s.fail(w, r, api.Errorf(api.NotReady, "the limit of %d open streams is reached; close one", cap(s.streams)))
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	ctx, coverage := streamScope(ctx)
	queue := make(chan T, s.cfg.Queue)
	send := func(v T) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		select {
		case queue <- v:
			return nil
		default:
			cancel(errTooSlow)
			return errTooSlow
		}
	}

	var running sync.WaitGroup
	done := make(chan error, 1)
	running.Go(func() { done <- run(ctx, send) }) // a Backend returns when ctx ends
	defer running.Wait()
	defer cancel(nil) // runs before Wait, which would otherwise block

	ew := eventWriter{w: w, rc: http.NewResponseController(w), timeout: s.cfg.Write}
	if err := ew.start(); err != nil {
		return
	}
	cause := follow(s, ctx, &ew, queue, coverage, done)
	ew.end(cause)
}

// follow moves items from the queue to the reader until the stream ends, and returns why.
func follow[T any](s *Server, ctx context.Context, ew *eventWriter, queue <-chan T, coverage <-chan api.Coverage, done <-chan error) error {
	heartbeat := time.NewTicker(s.cfg.Heartbeat)
	defer heartbeat.Stop()
	for {
		if ctx.Err() != nil { // takes precedence over queued items
			return context.Cause(ctx)
		}
		select {
		case v := <-queue:
			if err := ew.item(v); err != nil {
				return err
			}
		case c := <-coverage:
			if err := ew.event(api.EventCoverage, c); err != nil {
				return err
			}
		case <-heartbeat.C:
			if err := ew.keepalive(); err != nil {
				return err
			}
		case err := <-done:
			if ctx.Err() != nil {
				continue // the reader is slow or gone; the next iteration returns that cause instead of err
			}
			if err == nil { // the backend ended the stream on its own
				err = errStopping
			}
			return errors.Join(drain(ew, queue), err)
		case <-s.stopping:
			return errors.Join(drain(ew, queue), errStopping)
		case <-ctx.Done(): // the next iteration returns the cause
		}
	}
}

// drain writes the queued items, so that they are not lost when the stream ends.
func drain[T any](ew *eventWriter, queue <-chan T) error {
	for n := len(queue); n > 0; n-- {
		if err := ew.item(<-queue); err != nil {
			return err
		}
	}
	return nil
}

// eventWriter gives each event its own deadline, because the server's write timeout covers a whole response.
type eventWriter struct {
	w       http.ResponseWriter
	rc      *http.ResponseController
	timeout time.Duration
	buf     bytes.Buffer
	broken  bool
}

func (ew *eventWriter) start() error {
	// net/http detects a disconnect by reading, so the request's read deadline must be cleared.
	if err := ew.rc.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	ew.w.Header().Set("Content-Type", "text/event-stream")
	ew.w.Header().Set("Cache-Control", "no-store")
	return ew.keepalive() // shows the reader that the stream has started
}

func (ew *eventWriter) keepalive() error { return ew.write([]byte(":\n\n")) }

func (ew *eventWriter) item(v any) error { return ew.event(api.EventItem, v) }

// end writes the last event, unless the reader is gone.
func (ew *eventWriter) end(why error) {
	var e *api.Error
	switch {
	case ew.broken:
		return
	case errors.Is(why, errTooSlow):
		e = api.Errorf(api.TooSlow, "the reader fell too far behind; later events were dropped")
	case errors.Is(why, errStopping):
		e = api.Errorf(api.Stopping, "the daemon is shutting down")
	case errors.Is(why, context.Canceled):
		return // the reader hung up
	default:
		e = asError(why)
	}
	ew.event(api.EventEnd, e)
}

func (ew *eventWriter) event(name string, v any) error {
	data, err := json.Marshal(v) // one line: Marshal escapes newlines
	if err != nil {
		return err
	}
	ew.buf.Reset()
	ew.buf.WriteString("event: " + name + "\ndata: ")
	ew.buf.Write(data)
	ew.buf.WriteString("\n\n")
	return ew.write(ew.buf.Bytes())
}

func (ew *eventWriter) write(b []byte) error {
	err := ew.rc.SetWriteDeadline(time.Now().Add(ew.timeout))
	if err == nil {
		_, err = ew.w.Write(b)
	}
	if err == nil {
		err = ew.rc.Flush()
	}
	ew.broken = err != nil
	return err
}
