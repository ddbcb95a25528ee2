package gossip

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialEndsWithItsAddress(t *testing.T) {
	const timeout = 10 * time.Second
	errTimeout := errors.New("timeout")
	unanswered := func(ctx context.Context) (net.Conn, error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(timeout):
			return nil, errTimeout
		}
	}

	for formerAfter, want := range map[time.Duration]error{time.Second / 2: errFormerAddress, time.Hour: errTimeout} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			_, err := dialUntil(unanswered, func() bool { return time.Since(start) >= formerAfter })
			limit := min(formerAfter+formerCheckEvery, timeout)
			if took := time.Since(start); !errors.Is(err, want) || took > limit {
				t.Errorf("a former address after %v: got %v after %v, want %v within %v", formerAfter, err, took, want, limit)
			}
		})
	}
}

// The caller has to get the connection, because nobody else would close it. The bubble fails if a goroutine remains.
func TestDialKeepsALateConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := &net.TCPConn{}
		late := func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return want, nil
		}
		if got, err := dialUntil(late, func() bool { return true }); got != want || err != nil {
			t.Errorf("got %v and %v, want the connection", got, err)
		}
	})
}
