package api

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"syscall"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// Error is the body of every response that is not 2xx.
type Error struct {
	Status  int    `json:"-"`
	Code    string `json:"code"`              // one of the constants in errors.go
	Message string `json:"message"`           // a sentence, with file:line:column if applicable
	Details string `json:"details,omitempty"` // the cause
	Patch   string `json:"patch,omitempty"`   // from `kubectl bulkhead`: the refused change as YAML, to commit to Git

	// Advice has the commands that the message suggests. It is a pointer, so that errors stay comparable.
	Advice *[]advice.Advice `json:"advice,omitempty"`
}

func (e *Error) Error() string {
	if e.Details == "" {
		return e.Message
	}
	return e.Message + ": " + e.Details
}

// Codes of an [Error], and the HTTP status of each.
const (
	BadRequest = "bad-request" // 400: the request is invalid; retrying will not help
	Denied     = "denied"      // 403: the caller lacks the role
	NotFound   = "not-found"   // 404
	Conflict   = "conflict"    // 409: the request conflicts with the active state or the kernel
	TooLarge   = "too-large"   // 413: the body is over its limit
	NotReady   = "not-ready"   // 503: temporarily unavailable; retry
	Internal   = "internal"    // 500

	// The following codes occur only in the last event of a stream. That event may also have any of the codes above.

	TooSlow  = "too-slow" // the reader fell too far behind
	Stopping = "stopping" // the daemon is shutting down
)

// Errorf returns an Error with a code and a formatted message. Arguments that are advice also become its Advice.
func Errorf(code, format string, args ...any) *Error {
	e := &Error{Code: code, Message: fmt.Sprintf(format, args...)}
	e.Status = e.HTTPStatus()
	if list := advice.Among(args); list != nil {
		e.Advice = &list
	}
	return e
}

// HTTPStatus returns the status for the error's code, or 500 for an unknown code.
func (e *Error) HTTPStatus() int {
	switch e.Code {
	case BadRequest:
		return http.StatusBadRequest
	case Denied:
		return http.StatusForbidden
	case NotFound:
		return http.StatusNotFound
	case Conflict:
		return http.StatusConflict
	case TooLarge:
		return http.StatusRequestEntityTooLarge
	case NotReady, Stopping, TooSlow:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// HasCode reports whether err is, or wraps, an Error with the code.
func HasCode(err error, code string) bool {
	var e *Error
	return errors.As(err, &e) && e.Code == code
}

// DialError reports that the socket cannot be reached. Its message includes a remedy.
type DialError struct {
	Socket string
	Err    error // the errno
}

func (e *DialError) Error() string {
	return fmt.Sprintf("dial %s: %v; %s", e.Socket, e.Err, e.advice())
}

func (e *DialError) Unwrap() error { return e.Err }

func (e *DialError) advice() string {
	if reason := e.Unsupported(); reason != "" {
		return "bulkheadd does not start because " + reason + switchAdvice
	}
	switch {
	case errors.Is(e.Err, os.ErrPermission):
		return "you have neither the viewer nor the operator role; " +
			"run as root, or join the viewerGroup or group set in bulkheadd.yaml"
	case os.Getenv("KUBERNETES_SERVICE_HOST") != "": // in the daemon's own container
		return "it is starting or stopping; see its log: kubectl logs" + switchAdvice
	case e.Socket == DefaultSocket:
		return "start it with: systemctl start bulkheadd" + switchAdvice
	}
	return "start the bulkheadd that is configured with this socket" + switchAdvice
}

// switchAdvice ends the messages about a missing daemon.
const switchAdvice = "; to allow all traffic and let containers start, use the emergency switch: bulkhead mode --all learn"

// dialError extracts the errno of a failed dial from a transport error. It returns nil for other errors.
func dialError(socket string, err error) *DialError {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "dial" {
		return nil
	}
	if errno, ok := errors.AsType[syscall.Errno](op); ok {
		return &DialError{Socket: socket, Err: errno}
	}
	return &DialError{Socket: socket, Err: op.Err}
}
