package sink

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

const (
	// maxQuoted limits the bytes of a response body that an error quotes.
	maxQuoted = 200
	// maxRetryAfter limits the pause that a receiver can request.
	maxRetryAfter = time.Hour
)

// StatusError is an unsuccessful HTTP response.
type StatusError struct {
	Code       int
	RetryAfter time.Duration // the pause that the receiver requested; 0 if none

	text string
}

func (e *StatusError) Error() string { return "the receiver returned " + e.text }

// checkStatus returns the error for an unsuccessful response. The error wraps ErrRejected if the
// receiver considers the message invalid.
func checkStatus(r *http.Response, body []byte) error {
	if r.StatusCode/100 == 2 {
		return nil
	}
	err := &StatusError{
		Code:       r.StatusCode,
		RetryAfter: retryAfter(r.Header.Get("Retry-After"), time.Now()),
		text:       quote.Text(r.Status) + ": " + quote.Text(string(body[:min(len(body), maxQuoted)])),
	}
	switch r.StatusCode {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: %w", ErrRejected, err)
	case http.StatusGone:
		err.RetryAfter = maxRetryAfter
	}
	return err
}

// retryAfter parses a Retry-After header, which is a number of seconds or a date.
func retryAfter(value string, now time.Time) (pause time.Duration) {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		pause = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(value); err == nil {
		pause = at.Sub(now)
	}
	return min(max(pause, 0), maxRetryAfter)
}
