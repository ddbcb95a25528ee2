package lab

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// The last lab removes the root, which another one may be about to use.
func TestLabsStartWhileOthersEnd(t *testing.T) {
	dir := t.TempDir()
	root := filepath.Join(dir, "labs")
	var labs sync.WaitGroup
	for _, s := range []*State{
		{Name: "inside", Dir: filepath.Join(root, "inside")},
		{Name: "linked", Dir: filepath.Join(dir, "elsewhere")},
	} {
		labs.Go(func() {
			for range 200 {
				if err := errors.Join(s.claim(root), s.release(root)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	labs.Wait()

	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}
