// Package folder reads and watches a folder of YAML files.
package folder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"
)

const (
	// settle is how long a watched folder must be quiet before it is read: editors and tools write
	// a file in several steps.
	settle = 100 * time.Millisecond
	// settleLimit limits the wait under a steady stream of writes.
	settleLimit = 2 * time.Second
	// folderSweep is the interval at which a folder is read even without an event: an event may be lost, and a
	// folder that did not exist cannot be watched.
	folderSweep = 10 * time.Second
	// maxFolderFile limits one file of a watched folder, in bytes (a dump of 10,000 pods has 40 MiB).
	maxFolderFile = 64 << 20
)

// Folder is a watched folder of YAML files.
type Folder struct {
	Dir string
	Log *slog.Logger
}

// Files returns the content of each *.yaml, *.yml and *.json file of the folder, by path. It skips hidden files, such
// as those of editors. A file that cannot be read is reported in errs and is nil in the map, so that its last good
// version can stay active. If the folder itself cannot be read, err is set, and nothing is known about its files.
func (f Folder) Files() (files map[string][]byte, errs []error, err error) {
	if f.Dir == "" {
		return nil, nil, nil
	}
	entries, err := os.ReadDir(f.Dir)
	if err != nil {
		return nil, nil, err
	}
	out := map[string][]byte{}
	for _, e := range entries {
		if !isManifest(e.Name()) {
			continue
		}
		path := filepath.Join(f.Dir, e.Name())
		data, err := readBounded(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed since, or a dangling link
		}
		if err != nil {
			errs = append(errs, err)
		}
		out[path] = data
	}
	return out, errs, nil
}

// Stamp returns a value that changes when the names, sizes or modification times of the folder's files do.
func (f Folder) Stamp() string {
	entries, _ := os.ReadDir(f.Dir) // Files reports the error
	var out strings.Builder
	for _, e := range entries {
		if !isManifest(e.Name()) {
			continue
		}
		if info, err := os.Stat(filepath.Join(f.Dir, e.Name())); err == nil {
			fmt.Fprintln(&out, e.Name(), info.Size(), info.ModTime().UnixNano())
		}
	}
	return out.String()
}

func isManifest(name string) bool {
	extension := strings.ToLower(filepath.Ext(name))
	return !strings.HasPrefix(name, ".") && slices.Contains([]string{".yaml", ".yml", ".json"}, extension)
}

// readBounded reads a regular file of at most maxFolderFile bytes. It rejects a FIFO or a device, because reading one
// could block or never end.
func readBounded(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case info.IsDir():
		return nil, fmt.Errorf("%s: is a folder; want a file", path)
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s: want a regular file", path)
	case info.Size() > maxFolderFile:
		return nil, fmt.Errorf("%s: %d bytes exceed the limit of %d; split it", path, info.Size(), maxFolderFile)
	}
	return os.ReadFile(path)
}

// newWatcher is a variable so that tests can replace it.
var newWatcher = fsnotify.NewWatcher

// Watch calls reload after each change of the folder, and once in folderSweep, until ctx ends.
// reload must be cheap when nothing changed.
func (f Folder) Watch(ctx context.Context, reload func()) error {
	watcher, err := newWatcher()
	if err != nil { // other programs may have used up root's inotify instances
		f.Log.Warn("inotify is unavailable, so directory changes are detected a few seconds late; raise fs.inotify.max_user_instances",
			"dir", f.Dir, "err", err)
		poll(ctx, reload)
		return nil
	}
	defer watcher.Close()
	sweep := time.NewTicker(folderSweep)
	defer sweep.Stop()
	var quiet <-chan time.Time // fires when a reload is due; nil if none is pending
	var firstEvent time.Time   // the time of the first event that the pending reload covers
	watching := watcher.Add(f.Dir) == nil
	if watching {
		quiet = time.After(0) // for changes between the caller's first read and the start of the watch
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case ev := <-watcher.Events:
			if ev.Name == f.Dir && ev.Has(fsnotify.Remove|fsnotify.Rename) {
				watching = false
			}
			if quiet == nil {
				firstEvent = time.Now()
			}
			untilLimit := max(settleLimit-time.Since(firstEvent), 0)
			quiet = time.After(min(settle, untilLimit))
		case err := <-watcher.Errors:
			f.Log.Warn("folder events lost", "dir", f.Dir, "err", err)
			quiet = time.After(settle)
		case <-quiet:
			quiet = nil
			reload()
		case <-sweep.C:
			if !watching {
				watching = watcher.Add(f.Dir) == nil
			}
			reload()
		}
	}
}

// poll calls reload once in folderSweep until ctx ends.
func poll(ctx context.Context, reload func()) {
	sweep := time.NewTicker(folderSweep)
	defer sweep.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sweep.C:
			reload()
		}
	}
}
