package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// Exit codes. Scripts rely on them, so they must not change.
const (
	exitOK      = 0
	ExitError   = 1
	exitUsage   = 2
	ExitRefused = 3 // the daemon or the user declined, or the verdict is deny
	ExitNotYet  = 4 // protect has steps left, or a recorded decision does not apply yet

	ExitInterrupted = 130 // as a shell reports SIGINT
)

var errInterrupted = errors.New("interrupted; a change that was already sent may still apply")

// codeError is an error with an exit code. If cause is nil, no message is printed.
type codeError struct {
	code   int
	cause  error
	advice []advice.Advice // that the message suggests
}

func (e *codeError) Error() string {
	if e.cause == nil {
		return ""
	}
	return e.cause.Error()
}

func (e *codeError) Unwrap() error { return e.cause }

// Usage returns an error for an invalid command line. If cmd is not nil, the message points to its help.
func Usage(cmd *cobra.Command, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if cmd != nil {
		err = fmt.Errorf("%w; see: %s --help", err, cmd.CommandPath())
	}
	return &codeError{code: exitUsage, cause: err}
}

// Refused returns an error for a valid request that was declined. An argument that is an [advice.Advice] prints as its
// command, and becomes part of the result of a [Env.Refusable] command.
func Refused(format string, args ...any) error {
	return &codeError{ExitRefused, fmt.Errorf(format, args...), advice.Among(args)}
}

// Exit prints err and returns the exit code of the process.
func (env *Env) Exit(ctx context.Context, err error) int {
	env.progress.Stop()

	// A command may have skipped the requests that were canceled, so even a result without an error is incomplete.
	if ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled) || env.daemon.frozen.Load()) {
		if env.untilStopped || env.Watch {
			return exitOK
		}
		err = &codeError{code: ExitInterrupted, cause: errors.Join(errInterrupted, err)}
	}
	if err == nil {
		return exitOK
	}

	if apiErr, ok := errors.AsType[*api.Error](err); ok {
		fmt.Fprint(env.Out, apiErr.Patch) // a refused change may come with a patch for the user to commit instead
	}
	if text := err.Error(); text != "" {
		startsWithCommand := strings.HasPrefix(strings.TrimPrefix(text, "kubectl "), "bulkhead ")
		if !startsWithCommand {
			text = "bulkhead: " + text
		}
		for line := range strings.Lines(text) { // errors.Join puts each error on its own line
			p := terminal.Printer{W: env.Err, Columns: TerminalWidth(env.Err)}
			p.Prose("%s", terminal.Message(strings.TrimSuffix(line, "\n")))
		}
	}
	return exitCode(err)
}

// exitCode returns the exit code for an error that is not nil.
func exitCode(err error) int {
	if coded, ok := errors.AsType[*codeError](err); ok {
		return coded.code
	}
	if api.HasCode(err, api.Denied) || api.HasCode(err, api.Conflict) {
		return ExitRefused
	}
	return ExitError
}

// BadInput marks err as caused by invalid input, which has the exit code of a usage error.
func BadInput(err error) error { return &codeError{code: exitUsage, cause: err} }

// ExitWith returns an error that only sets the exit code, for commands that have already printed their result.
func ExitWith(code int) error { return &codeError{code: code} }

// ExitIf returns [ExitWith] if failed is true, and otherwise nil.
func ExitIf(failed bool, code int) error {
	if !failed {
		return nil
	}
	return ExitWith(code)
}
