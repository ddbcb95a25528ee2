package folder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// errLocked means that another command has the lock of a folder.
var errLocked = errors.New("the folder is locked")

// Exclusively runs a command that reads and writes a folder, while no other such command runs on it. It calls waiting
// once if it has to wait. If the command fails to write a file, the error names the files that it has changed.
func Exclusively(ctx context.Context, dir string, waiting func(), run func() error) error {
	const poll = 25 * time.Millisecond
	unlock, err := tryLock(dir)
	if errors.Is(err, errLocked) {
		waiting()
	}
	for ; errors.Is(err, errLocked); unlock, err = tryLock(dir) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(poll):
		}
	}
	if err == nil { // otherwise the file system has no locks, or the command reports what is wrong with the folder
		defer unlock()
	}

	before := statAll(dir)
	err = run()
	if !errors.As(err, new(*writeError)) {
		return err
	}
	changed := changedFiles(before, statAll(dir))
	if len(changed) == 0 {
		return fmt.Errorf("%w; no file was changed", err)
	}
	const maxNamed = 20
	return fmt.Errorf("%w\nthe change is incomplete, so do not commit or apply it; run the command again, or revert %s",
		err, count.List(changed, maxNamed))
}

// statAll describes the files of a folder and its subfolders, except for those of Git.
func statAll(dir string) map[string]fs.FileInfo {
	out := map[string]fs.FileInfo{}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Name() == ".git" && e.IsDir() {
			return fs.SkipDir
		}
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			out[path] = info
		}
		return nil
	})
	return out
}

// changedFiles lists the files that were created, replaced or removed.
func changedFiles(before, after map[string]fs.FileInfo) []string {
	changed := maps.Clone(before)
	maps.Copy(changed, after)
	maps.DeleteFunc(changed, func(path string, _ fs.FileInfo) bool {
		was, is := before[path], after[path]
		return was != nil && is != nil && os.SameFile(was, is) && was.ModTime().Equal(is.ModTime())
	})
	return slices.Sorted(maps.Keys(changed))
}
