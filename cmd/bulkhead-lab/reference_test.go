package main

import (
	"flag"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

var update = flag.Bool("update", false, "write the commands into README.md")

// TestReference: README.md has the help of every command.
func TestReference(t *testing.T) {
	manual.Generated(t, "README.md", "go test ./cmd/bulkhead-lab -run TestReference -update", manual.Commands(root()), *update)
}
