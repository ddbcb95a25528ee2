package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestNodeKey: the key of the first start is kept, and refused once others may read it.
func TestNodeKey(t *testing.T) {
	dir := t.TempDir()
	first, err := nodeKey(dir)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := nodeKey(dir); err != nil || !again.Equal(first) {
		t.Errorf("the second start has another key, or none: %v", err)
	}
	if err := os.Chmod(filepath.Join(dir, "node.key"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := nodeKey(dir); err == nil || !strings.Contains(err.Error(), "mode 0644 lets others read this node's key; chmod 600") {
		t.Errorf("a key that others may read: %v", err)
	}
}
