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
	"os"
	"path/filepath"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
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
	DeliverRows(ctx context.Context, node, version, stream string, rows [][]byte) error
	Close() error
}

// sender sends the history to one sink. Only its goroutine uses it.
type sender struct {
	*Exporter
	out       rowSink
	receiver  string              // for messages; the URL may be secret
	file      string              // that stores positions
	positions map[string]position // by stream
	otlp      bool

	refused       int  // rows that the receiver may never have
	misconfigured bool // see send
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
	return &sender{Exporter: x, out: out, receiver: cfg.Kind + " " + cfg.Host(), file: file, positions: map[string]position{},
		otlp: cfg.Kind == sink.OTLP}, nil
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
	progress := s.progress() // before the rows are read
	for more := true; more; {
		more = false
		for _, stream := range s.streams {
			sent, err := s.advance(ctx, stream)
			if err != nil {
				return err
			}
			more = more || sent
		}
	}
	return s.sendMarks(ctx, progress)
}

// advance makes the next request of a stream, and reports whether there was one.
func (s *sender) advance(ctx context.Context, stream record.Stream) (sent bool, err error) {
	p := s.positions[stream.Name]
	if p.Owed != nil {
		err = s.send(ctx, api.RecordGaps, [][]byte{p.Owed})
		p.Owed = nil
	} else if b := s.pending(stream, p); len(b.rows) > 0 {
		p, err = s.deliver(ctx, stream, b)
	} else {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	s.positions[stream.Name] = p
	s.store()
	if p.Owed != nil {
		return s.advance(ctx, stream)
	}
	return true, nil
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
