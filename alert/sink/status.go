package sink

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/secret"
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
func checkStatus(r *http.Response, body []byte, mask secret.Mask) error {
	if r.StatusCode/100 == 2 {
		return nil
	}
	status := strings.TrimSpace(fmt.Sprint(r.StatusCode, " ", mask.Text(strings.TrimLeft(r.Status, "0123456789 "))))
	err := &StatusError{
		Code:       r.StatusCode,
		RetryAfter: retryAfter(r.Header.Get("Retry-After"), time.Now()),
		text:       quote.Text(status) + ": " + excerpt(string(body), mask),
	}
	switch r.StatusCode {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: %w", ErrRejected, err)
	case http.StatusGone:
		err.RetryAfter = maxRetryAfter
	}
	return err
}

// excerpt returns the start of a receiver's text, for a message.
func excerpt(text string, mask secret.Mask) string {
	text = mask.Text(text)
	return quote.Text(text[:min(len(text), maxQuoted)])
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
