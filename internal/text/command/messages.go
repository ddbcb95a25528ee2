package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// Suggested returns the commands that a message suggests. They are those of its arguments that are a [Command], and those of
// the errors from [Errorf].
func Suggested(args ...any) (list []Command) {
	for _, arg := range args {
		switch arg := arg.(type) {
		case Command:
			list = append(list, arg)
		case error:
			if e, ok := errors.AsType[*suggesting](arg); ok {
				list = append(list, e.commands...)
			}
		}
	}
	return list
}

// Collect appends the [Suggested] commands to a list, without duplicates. Scripts read such a list instead of the message.
func Collect(list []string, args ...any) []string {
	for _, c := range Suggested(args...) {
		list = Merge(list, c.String())
	}
	return list
}

// Advice states the purpose of a command that decides a call or protects services. It reports false for any other, and for
// one with a placeholder. stored returns the stored name for a name in the command.
func (c Command) Advice(stored func(string) string) (advice.Advice, bool) {
	a := advice.Advice{Command: c.String()}
	switch {
	case c.kind == kindProtect:
		a.Purpose = advice.Protect
		for _, service := range c.args {
			a.Services = append(a.Services, stored(service))
		}
	case c.call == nil || c.call.UnknownPort:
		return advice.Advice{}, false
	case c.kind == kindDeny:
		a.Purpose, a.Calls = advice.Deny, []advice.Call{c.call.Shown(stored).Subject()}
	default:
		a.Purpose, a.Calls = advice.Allow, []advice.Call{c.call.Shown(stored).Subject()}
	}
	return a, true
}

// Subject returns the call as the subject of an advice.
func (c Call) Subject() advice.Call {
	subject := advice.Call{Client: c.Client, Server: c.Server, Protocol: cmp.Or(c.Protocol, "TCP"), Port: c.Port}
	if c.EndPort > c.Port {
		subject.EndPort = c.EndPort
	}
	return subject
}

// Merge appends the commands that a list lacks. It does not modify the list's array, which copies may share.
func Merge(list []string, commands ...string) []string {
	for _, c := range commands {
		if c != "" && !slices.Contains(list, c) {
			list = append(slices.Clip(list), c)
		}
	}
	return list
}

// Errorf is like [fmt.Errorf], and keeps the commands among its arguments for [Suggested].
func Errorf(format string, args ...any) error {
	return &suggesting{fmt.Errorf(format, args...), Suggested(args...)}
}

// suggesting is an error whose message suggests commands.
type suggesting struct {
	error
	commands []Command
}

func (e *suggesting) Unwrap() error { return e.error }
