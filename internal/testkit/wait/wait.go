// Package wait polls for conditions in tests, measurements and the lab.
package wait

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	// Patience limits a wait. It is far above any expected time, because the machine may be busy.
	Patience = 2 * time.Minute

	// The pause between two checks is a tenth of the time so far, within these limits, so that long waits cost little.
	minPause, maxPause = 5 * time.Millisecond, 500 * time.Millisecond
)

var errNotYet = errors.New("the condition is false")

// For waits until check returns nil. After [Patience], it fails the test with the last error.
func For(t testing.TB, what string, check func() error) {
	t.Helper()
	begin := time.Now()
	if err := Poll(Patience, check); err != nil {
		t.Fatalf("waited %v for %s: %v", time.Since(begin).Round(time.Second), what, err)
	}
}

// Until is like [For], for a condition. The failure shows what the condition saw last.
func Until(t testing.TB, what string, condition func() (seen any, done bool)) {
	t.Helper()
	For(t, what, func() error {
		if seen, done := condition(); !done {
			return fmt.Errorf("last saw %+v", seen)
		}
		return nil
	})
}

// Equal waits until read returns want.
func Equal(t testing.TB, what, want string, read func() string) {
	t.Helper()
	Until(t, fmt.Sprintf("%s (%q)", what, want), func() (any, bool) {
		got := read()
		return strconv.Quote(got), got == want
	})
}

// Text waits until read returns a text that contains want.
func Text(t testing.TB, what, want string, read func() string) {
	t.Helper()
	Until(t, fmt.Sprintf("%s (%q)", what, want), func() (any, bool) {
		got := read()
		return got, strings.Contains(got, want)
	})
}

// Within reports whether a condition becomes true in time.
func Within(timeout time.Duration, done func() bool) bool { return Poll(timeout, asCheck(done)) == nil }

// Poll calls check until it returns nil, or once more after the timeout, and returns its last result.
func Poll(timeout time.Duration, check func() error) error {
	for begin := time.Now(); ; time.Sleep(min(max(time.Since(begin)/10, minPause), maxPause)) {
		late := time.Since(begin) > timeout
		if err := check(); isFinal(err) || late {
			return err
		}
	}
}

// Every calls check at a fixed interval until it returns nil. If ctx ends first, the error wraps both that of ctx and
// the last result, and also the result before it if the end of ctx has interrupted the last check.
func Every(ctx context.Context, interval time.Duration, check func() error) error {
	var last error
	for {
		err := check()
		if isFinal(err) {
			return err
		}
		if ctx.Err() != nil {
			err = errors.Join(last, err)
		}
		last = err

		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", last, ctx.Err())
		case <-time.After(interval):
		}
	}
}

// Abort wraps the error of a check so that the wait ends immediately, for example because a process has exited.
// Abort(nil) is nil.
func Abort(err error) error {
	if err == nil {
		return nil
	}
	return aborted{err}
}

type aborted struct{ error }

func (a aborted) Unwrap() error { return a.error }

func isFinal(err error) bool { return err == nil || errors.As(err, new(aborted)) }

func asCheck(done func() bool) func() error {
	return func() error {
		if !done() {
			return errNotYet
		}
		return nil
	}
}
