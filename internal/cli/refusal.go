package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// Refusal is the field "refusal" of a result: the reason for exit code 3.
type Refusal struct {
	Message string          `json:"message"`
	Advice  []advice.Advice `json:"advice,omitempty"`
	Preview any             `json:"preview,omitempty"` // what the command would have done, if it has no other result
}

// heldResult is the output of a command for a program, until it is known whether a refusal follows.
type heldResult struct {
	out       io.Writer
	documents []json.RawMessage
	preview   any
}

// Refusable adds a [Refusal] to the JSON or YAML result of a command that is refused. If the command has no result, that
// is the only field.
func (env *Env) Refusable(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if env.PrintsText() || env.Watch {
			return run(cmd, args)
		}
		held := &heldResult{out: env.Out}
		env.held = held
		err := run(cmd, args)
		env.held = nil

		var printErr error
		if r := env.refusalOf(err); r != nil {
			printErr = held.add(r)
		}
		for _, document := range held.documents {
			printErr = cmp.Or(printErr, env.Print(document, nil))
		}
		if err != nil && err.Error() != "" { // its message and exit code matter more than a stdout that is full
			return err
		}
		return cmp.Or(printErr, err)
	}
	return cmd
}

// Propose records the preview of a change for its [Refusal].
func (env *Env) Propose(preview any) {
	if env.held != nil {
		env.held.preview = preview
	}
}

// refusalOf returns nil for an error that is no refusal or has no message. So it does for one with a patch, which
// [Env.Exit] prints to stdout in any format.
func (env *Env) refusalOf(err error) *Refusal {
	var apiErr *api.Error
	if err == nil || exitCode(err) != ExitRefused || err.Error() == "" || errors.As(err, &apiErr) && apiErr.Patch != "" {
		return nil
	}
	r := &Refusal{Message: env.Suggest(err.Error())}
	for _, a := range adviceOf(err) {
		a.Command = env.Suggest(a.Command)
		r.Advice = advice.Merge(r.Advice, a)
	}
	return r
}

// adviceOf returns the advice of an error, and of all errors that it wraps.
func adviceOf(err error) (list []advice.Advice) {
	switch e := err.(type) { //nolint:errorlint // it visits the wrapped errors itself
	case *codeError:
		return slices.Concat(e.advice, adviceOf(e.cause))
	case *api.Error:
		if e.Advice != nil {
			return *e.Advice
		}
	case interface{ Unwrap() error }:
		return adviceOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			list = append(list, adviceOf(inner)...)
		}
	}
	return list
}

func (h *heldResult) keep(v any) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return err
	}
	h.documents = append(h.documents, bytes.TrimSpace(b.Bytes()))
	return nil
}

// add appends a refusal to the fields of the last document, and keeps their order.
func (h *heldResult) add(r *Refusal) error {
	last := len(h.documents) - 1
	if last < 0 {
		r.Preview = h.preview
	}
	if err := h.keep(map[string]*Refusal{"refusal": r}); err != nil || last < 0 {
		return err
	}
	result, refusal := h.documents[last], h.documents[last+1]
	if bytes.HasPrefix(result, []byte(`{"`)) { // a list has no place for it
		result = slices.Concat(result[:len(result)-1], []byte(","), refusal[1:])
	}
	h.documents = append(h.documents[:last], result)
	return nil
}
