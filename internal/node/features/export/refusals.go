package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/node/learn/record"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// Rows that a receiver refuses are replaced by a gap. No later row is sent until the receiver has taken that gap, so one
// that refuses everything does not discard the history.

// transient are the statuses after which OTLP allows a retry.
var transient = []int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

// isSetupError reports whether a status concerns the URL or the credentials, and not the rows.
func isSetupError(code int) bool {
	return code/100 == 3 || slices.Contains([]int{
		http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
		http.StatusProxyAuthRequired, http.StatusGone,
	}, code)
}

// deliver sends a batch, and returns the position after it, or an error if the batch must be sent again.
func (s *sender) deliver(ctx context.Context, stream record.Stream, b batch) (position, error) {
	name := stream.Name
	if b.isGap {
		name = api.RecordGaps
	}
	refused, err := s.offer(ctx, name, b.rows)
	if err != nil || refused.rows == 0 {
		return b.end, err
	}

	id := fmt.Sprintf("refused-%s-%d", b.end.File, b.end.Offset)
	gap := s.gapRow(stream, id, api.Gap{Time: b.First, Last: b.Last, Reason: api.GapRefused, Count: uint64(refused.rows)})
	if s.otlp {
		b.end.Owed = gap // the rows must not be repeated, whatever becomes of the gap
	} else if err := s.send(ctx, api.RecordGaps, [][]byte{gap}); err != nil {
		return b.end, err
	}
	s.refused += refused.rows
	s.env.Health.Warn(s.file+" refused", fmt.Sprintf("%s refused rows of the history, so up to %s dropped: %v",
		s.receiver, count.Of(s.refused, "was", "were"), refused.cause))
	return b.end, nil
}

// refusal describes rows of which the receiver may have taken some, and will take no more.
type refusal struct {
	rows  int
	cause error
}

// offer sends rows, in smaller requests if necessary.
func (s *sender) offer(ctx context.Context, stream string, rows [][]byte) (refusal, error) {
	err := s.send(ctx, stream, rows)
	code := statusOf(err).Code
	switch {
	case code == http.StatusRequestEntityTooLarge && len(rows) > 1:
		var all refusal
		for half := range slices.Chunk(rows, (len(rows)+1)/2) {
			part, err := s.offer(ctx, stream, half)
			if err != nil {
				return refusal{}, err
			}
			all = refusal{all.rows + part.rows, cmp.Or(part.cause, all.cause)}
		}
		return all, nil
	case errors.Is(err, sink.ErrRejected), s.otlp && code != 0 && !slices.Contains(transient, code) && !isSetupError(code):
		return refusal{len(rows), err}, nil
	}
	return refusal{}, err
}

// send makes one request with rows. OTLP forbids repeating them after an error of the setup, so empty requests find out
// when that is corrected.
func (s *sender) send(ctx context.Context, stream string, rows [][]byte) error {
	if s.misconfigured {
		if err := s.out.DeliverRows(ctx, s.env.Config.Node, version.Release(), stream, nil); isSetupError(statusOf(err).Code) {
			return err
		}
	}
	err := s.out.DeliverRows(ctx, s.env.Config.Node, version.Release(), stream, rows)
	s.misconfigured = s.otlp && isSetupError(statusOf(err).Code)
	return err
}

// statusOf returns the HTTP response that caused an error, or the zero value.
func statusOf(err error) *sink.StatusError {
	status := &sink.StatusError{}
	errors.As(err, &status)
	return status
}
