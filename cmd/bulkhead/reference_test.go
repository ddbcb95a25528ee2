package main

import (
	"flag"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the commands into docs/reference/commands.md")

// TestReference: docs/reference/commands.md has the help of every command.
func TestReference(t *testing.T) {
	manual.Generated(t, "../../docs/reference/commands.md", "go test ./cmd/bulkhead -run TestReference -update", manual.Commands((&app{&cli.Env{}}).root()), *update)
}
