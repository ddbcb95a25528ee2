package folder

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fsnotify/fsnotify"
	"golang.org/x/sys/unix"
)

// TestFolderUnwatched: where the kernel has no watch left for root, a folder is read now and then, and the daemon
// goes on.
func TestFolderUnwatched(t *testing.T) {
	defer func(f func() (*fsnotify.Watcher, error)) { newWatcher = f }(newWatcher)
	newWatcher = func() (*fsnotify.Watcher, error) { return nil, unix.EMFILE }
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*folderSweep)
		defer cancel()
		began := time.Now()
		if err := (Folder{dir, slog.New(slog.DiscardHandler)}).Watch(ctx, cancel); err != nil || time.Since(began) != folderSweep {
			t.Errorf("it ended after %v: %v", time.Since(began), err)
		}
	})
}
