package main

import (
	"os/exec"
	"strings"
	"testing"
)

// TestNoPacketDecoders keeps out a package whose initializers fill about 6 MiB of tables in every process. It covers
// both programs that keep running on a node.
func TestNoPacketDecoders(t *testing.T) {
	const banned = "github.com/google/gopacket/layers"
	for _, program := range []string{"bulkheadd", "bulkhead-cni"} {
		deps, err := exec.Command("go", "list", "-deps", "../"+program).Output()
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(deps), banned) {
			t.Errorf("%s links %s", program, banned)
		}
	}
}
