package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/cni/install"
	"github.com/bulkhead-firewall/bulkhead/internal/testkit/manual"
)

// TestReference: docs/reference/commands.md has what --help prints.
func TestReference(t *testing.T) {
	var out, help bytes.Buffer
	install.Main([]string{"--help"}, &out, &out)
	hook([]string{"--help"}, strings.NewReader(""), &help, &help)
	want := "### bulkhead-cni\n```text\n" + out.String() + "```\n\n### bulkhead-cni hook\n```text\n" + help.String() + "```\n\n"
	manual.Generated(t, "../../docs/reference/commands.md", "go test ./cmd/bulkhead-cni -run TestReference -update", want, *update)
}
