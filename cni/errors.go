package cni

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// codeUnavailable is an error code that the CNI specification defines but package types does not.
const codeUnavailable uint = 50 // STATUS: the plugin cannot service ADD requests

// The specification reserves codes from 100 for plugins.
const (
	codeRefused uint = 100 // the daemon refused; a retry will not help
	codeDiffers uint = 101 // CHECK: the rules in the kernel differ from the desired ones
)

// fail returns an error for the runtime. The formatted text becomes its msg, and the cause its details.
func fail(code uint, cause error, format string, args ...any) *types.Error {
	e := types.NewError(code, fmt.Sprintf(format, args...), "")
	if cause != nil {
		e.Details = cause.Error()
	}
	return e
}

// isUnavailable reports whether the daemon is unreachable, timed out, or is not ready. A refusal does not count.
func isUnavailable(err error) bool {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Code == api.NotReady || e.Code == api.Stopping
	}
	return err != nil
}

// unavailableSentence describes why the daemon is unavailable.
func unavailableSentence(err error, timeout time.Duration) string {
	var dial *api.DialError
	var e *api.Error
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("bulkheadd did not answer within %v", timeout)
	case errors.As(err, &e):
		return "bulkheadd is not ready"
	case errors.As(err, &dial):
		return "bulkheadd is unreachable"
	}
	return "bulkheadd closed the connection"
}

// addError returns the error of a failed ADD. In Kubernetes it appears in the pod's events, so its advice uses kubectl.
func addError(err error, c *Config, pod bool) *types.Error {
	e := daemonError("ADD", err, c)
	var dial *api.DialError
	switch {
	case pod && errors.As(err, &dial):
		e.Details = fmt.Sprintf("dial %s: %v; see why its pod does not run on this node: "+
			"kubectl get pod -A -o wide -l app.kubernetes.io/name=bulkhead%s. "+
			"If Bulkhead was removed, run on the node: bulkhead-cni uninstall", dial.Socket, dial.Err, switchAdvice("kubectl bulkhead"))
	case pod && isUnavailable(err):
		e.Details = err.Error() + switchAdvice("kubectl bulkhead")
	}
	return e
}

// switchAdvice ends the details of an error about an unavailable daemon. program is the user's command-line tool.
func switchAdvice(program string) string {
	return "; to allow all traffic and let containers start, use the emergency switch: " + program + " mode --all learn"
}

// daemonError maps an error of the daemon or of the connection to a code of the specification.
func daemonError(command string, err error, c *Config) *types.Error {
	if isUnavailable(err) {
		code := types.ErrTryAgainLater
		if command == "STATUS" {
			code = codeUnavailable
		}
		e := fail(code, err, "%s: %s", unavailableSentence(err, c.Timeout), consequence[command])
		if !errors.As(err, new(*api.DialError)) { // which names the switch itself
			e.Details += switchAdvice("bulkhead")
		}
		return e
	}
	var e *api.Error
	errors.As(err, &e) // always succeeds, because isUnavailable covers all other errors
	code := codeRefused
	switch {
	case command == "STATUS":
		code = codeUnavailable
	case command == "CHECK":
		// This code is also used for an unknown container. The specification's code for that case would tell the runtime
		// that no DEL is needed, although the earlier plugins of the chain have state to remove.
		code = codeDiffers
	case e.Code == api.Internal:
		code = types.ErrInternal
	}
	return types.NewError(code, "bulkheadd: "+e.Message, e.Details)
}

// consequence describes for each command what it means that the daemon is unavailable. The text ends the error message.
var consequence = map[string]string{
	"ADD":    "the container would start without its rules; try again later",
	"GC":     "nothing was cleaned; try again later",
	"STATUS": "no container can be added",
}
