package command_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

func TestCollect(t *testing.T) {
	inner := command.Errorf("%w; to revert it: %s", io.EOF, command.Undo(7))
	outer := fmt.Errorf("shop/web: %w", command.Errorf("%w, or: %s", inner, command.Protect("shop/web")))
	if !errors.Is(outer, io.EOF) {
		t.Errorf("got %v, want it to wrap %v", outer, io.EOF)
	}

	got := command.Collect(nil, "bulkhead status", command.Undo(7), command.Command{}, outer, io.EOF)
	if want := []string{"bulkhead undo 7", "bulkhead protect shop/web"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAdvice(t *testing.T) {
	stored := func(name string) string { return strings.Replace(name, "shop/", "default/shop-", 1) }
	const web = "default/shop-web"
	want := []advice.Advice{
		{
			Command: "bulkhead allow shop/web 10.0.0.0/8 UDP/100-200", Purpose: advice.Allow,
			Calls: []advice.Call{{Client: web, Server: "10.0.0.0/8", Protocol: "UDP", Port: 100, EndPort: 200}},
		},
		{
			Command: "bulkhead deny shop/web '*.example' lookup", Purpose: advice.Deny,
			Calls: []advice.Call{{Client: web, Server: "*.example", Protocol: "lookup"}},
		},
		{Command: "bulkhead protect shop/web --close-node", Purpose: advice.Protect, Services: []string{web}},
	}

	var got []advice.Advice
	for _, c := range []command.Command{
		command.Allow(command.Call{Client: "shop/web", Server: "10.0.0.0/8", Protocol: "UDP", Port: 100, EndPort: 200}),
		command.Deny(command.Lookup("shop/web", "*.example")),
		command.Allow(command.Call{Client: "shop/web", Server: "a.example", Protocol: "TCP", UnknownPort: true}),
		command.CloseNode("shop/web"),
	} {
		if a, ok := c.Advice(stored); ok {
			got = append(got, a)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the advice differs (-want +got):\n%s", diff)
	}
}
