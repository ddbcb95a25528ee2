package main

import (
	"os/exec"
	"strings"
	"testing"
)

// TestNoPacketDecoders keeps out a package whose initializers fill about 6 MiB of tables in every process of this
// program.
func TestNoPacketDecoders(t *testing.T) {
	const banned = "github.com/google/gopacket/layers"
	deps, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(deps), banned) {
		t.Errorf("bulkheadd links %s", banned)
	}
}
