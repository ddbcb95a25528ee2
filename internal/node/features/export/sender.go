package export

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

const (
	// pollEvery is the longest time for which a written row waits.
	pollEvery = 10 * time.Second
	// firstRetry and maxRetry are the first and the longest delay after a failure.
	firstRetry = time.Second
	maxRetry   = time.Minute
)

// rowSink is a [sink.Sink] that accepts rows of the history.
type rowSink interface {
	DeliverRows(ctx context.Context, node, version string, rows [][]byte) error
	Close() error
}

// sender sends the history to one sink. Only its goroutine uses it.
type sender struct {
	*Exporter
	out       rowSink
	receiver  string              // for messages; the URL may be secret
	file      string              // that stores positions
	positions map[string]position // by stream
	refused   int                 // batches with rows that the receiver will never have
}

func (x *Exporter) newSender(cfg sink.Config) (*sender, error) {
	opened, err := sink.Open(cfg)
	if err != nil {
		return nil, err
	}
	out, ok := opened.(rowSink)
	if !ok {
		return nil, fmt.Errorf("sink %s: does not support flows", cfg.Kind)
	}
	key := sha256.Sum256([]byte(cfg.Kind + " " + cfg.URL))
	file := filepath.Join(x.env.Config.StateDir, "history", fmt.Sprintf("export-%x.json", key[:8]))
	return &sender{Exporter: x, out: out, receiver: cfg.Kind + " " + cfg.Host(), file: file, positions: map[string]position{}}, nil
}

// run sends rows until stopping is closed, and then once more.
func (s *sender) run(ctx context.Context, stopping <-chan struct{}) {
	defer s.out.Close()
	s.load()
	for retry := firstRetry; ; {
		err := s.catchUp(ctx)
		s.env.Health.WarnIf(s.file, err != nil, "the history cannot be exported to %s: %v; it waits on disk", s.receiver, err)

		next := aligned.Tick(min(pollEvery, s.env.Config.History.Interval))
		if err == nil {
			retry = firstRetry
		} else {
			next = time.After(max(retry, statusOf(err).RetryAfter) + rand.N(retry/4)) // so that nodes do not retry in step
			retry = min(2*retry, maxRetry)
		}

		select {
		case <-next:
		case <-stopping:
			if err := s.catchUp(ctx); err != nil {
				s.env.Log.Warn("history not exported before the stop", "sink", s.receiver, "err", err)
			}
			return
		}
	}
}

// catchUp sends all written rows. The streams take turns, so a backlog of calls does not delay changes.
func (s *sender) catchUp(ctx context.Context) error {
	for more := true; more; {
		more = false
		for _, stream := range s.streams {
			rows, next := s.pending(stream, s.positions[stream.Name])
			if len(rows) == 0 {
				continue
			}
			if err := s.deliver(ctx, rows); err != nil {
				return err
			}
			s.positions[stream.Name], more = next, true
			s.store()
		}
	}
	return nil
}

// deliver returns an error if the rows must be sent again. Unlike an alert, a batch that the receiver finds invalid is
// kept, because a wrong URL or table would otherwise discard the whole history.
func (s *sender) deliver(ctx context.Context, rows [][]byte) error {
	err := s.out.DeliverRows(ctx, s.env.Config.Node, version.Release(), rows)
	tooLarge := statusOf(err).Code == http.StatusRequestEntityTooLarge
	partlyAccepted := errors.Is(err, sink.ErrRejected) && statusOf(err).Code == 0 // OTLP forbids a retry then
	switch {
	case tooLarge && len(rows) > 1:
		if err := s.deliver(ctx, rows[:len(rows)/2]); err != nil {
			return err
		}
		return s.deliver(ctx, rows[len(rows)/2:])
	case tooLarge, partlyAccepted:
		s.refused++
		s.env.Health.Warn(s.file+" refused", fmt.Sprintf("%s refused rows of the history %s, which are not sent again: %v",
			s.receiver, count.Of(s.refused, "time", "times"), err))
		return nil
	}
	return err
}

// statusOf returns the HTTP response that caused an error, or the zero value.
func statusOf(err error) *sink.StatusError {
	status := &sink.StatusError{}
	errors.As(err, &status)
	return status
}

func (s *sender) load() {
	var stored map[string]position
	text, err := os.ReadFile(s.file)
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err == nil {
		maps.Copy(s.positions, stored)
	} else if !errors.Is(err, fs.ErrNotExist) {
		s.env.Log.Warn("the whole history is exported again", "file", s.file, "err", err)
	}
}

func (s *sender) store() {
	text, err := json.Marshal(s.positions)
	if err == nil {
		err = atomicfile.Write(s.file, text, 0o600)
	}
	if err != nil {
		s.env.Log.Warn("a restart exports rows again", "sink", s.receiver, "err", err)
	}
}
