package wait

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEndOfWait(t *testing.T) {
	every := func(timeout time.Duration, check func() error) error {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		return Every(ctx, time.Second, check)
	}
	for name, poll := range map[string]func(time.Duration, func() error) error{"Poll": Poll, "Every": every} {
		for _, tt := range []struct {
			later, want error // the result of the check after its first call, and that of the wait
			timesOut    bool
		}{{nil, nil, false}, {Abort(nil), nil, false}, {Abort(io.EOF), io.EOF, false}, {io.EOF, io.EOF, true}} {
			synctest.Test(t, func(t *testing.T) {
				begin, next := time.Now(), errNotYet
				err := poll(time.Minute, func() (err error) {
					err, next = next, tt.later
					return err
				})
				if took := time.Since(begin); !errors.Is(err, tt.want) || (took >= time.Minute) != tt.timesOut {
					t.Errorf("%s, %+v: got %v after %v", name, tt, err, took)
				}
			})
		}
	}
}

// failure records the message of a failed wait.
type failure struct {
	testing.TB
	message string
}

func (f *failure) Fatalf(format string, args ...any) { f.message = fmt.Sprintf(format, args...) }

func TestFailureShowsTheLastObservation(t *testing.T) {
	for name, await := range map[string]func(testing.TB, string, string, func() string){"Equal": Equal, "Text": Text} {
		synctest.Test(t, func(t *testing.T) {
			f, last := &failure{TB: t}, ""
			await(f, "the pod", "ready", func() string {
				last = "pending at " + time.Now().String()
				return last
			})
			if !strings.Contains(f.message, `the pod ("ready")`) || !strings.Contains(f.message, last) {
				t.Errorf("%s: got %q, want the expected text and %q", name, f.message, last)
			}
		})
	}
}
