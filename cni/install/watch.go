package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

const (
	// watchEvery is the polling interval. Polling finds new and replaced directories, which raise no event.
	watchEvery = 30 * time.Second
	// watchSoon is the delay before a failed installation is retried.
	watchSoon = time.Second
	// maxFights limits the repairs of the chain within a minute. Otherwise a conflict with a program that rewrites the
	// file on every change would never end.
	maxFights  = 5
	fightPause = 5 * time.Minute
)

// Watch installs the plugin as soon as a network and a daemon exist, and again whenever it is removed from the chain:
// main plugins rewrite their list when they start. When ctx ends, it leaves everything in place. It becomes idle if the
// plugin is uninstalled or another watch begins.
func (o Options) Watch(ctx context.Context) error {
	report := o.retryReporter(ctx)
	if !o.awaitDaemon(ctx, report) {
		return nil
	}
	o = o.withPodman(ctx)
	o.watching = true
	o.contest = &contest{}
	ownFile, err := o.beginWatch()
	if err != nil {
		return err
	}
	events, err := fsnotify.NewWatcher()
	if err != nil {
		return err
	}
	defer events.Close()
	var repairs conflicts
	for {
		o.follow(events) // subscribe first, so that no change during the pass is missed
		err := o.installPass(ctx, ownFile, &repairs)
		next := watchEvery
		change := events.Events
		switch {
		case errors.Is(err, errStoodDown):
			fmt.Fprintln(o.Out, err)
			<-ctx.Done()
			return nil
		case errors.Is(err, errConflict):
			next = fightPause
			change = nil // ignore events during the pause
		case err != nil:
			next = watchSoon
		}
		report(err)
		debug.FreeOSMemory() // otherwise garbage accumulates up to Go's minimum heap size, 4 MiB
		select {
		case <-ctx.Done():
			return nil
		case <-change:
			drain(events)
		case <-time.After(next):
		}
	}
}

// retryReporter returns a function that prints the error of an attempt that will be retried. An error that repeats is
// printed only once. A nil error marks a success, after which the same error is printed again.
func (o Options) retryReporter(ctx context.Context) func(error) {
	printed := ""
	return func(err error) {
		if err == nil {
			printed = ""
		} else if err.Error() != printed && ctx.Err() == nil {
			printed = err.Error()
			fmt.Fprintf(o.Out, "%s; retrying\n", printed)
		}
	}
}

// awaitDaemon waits until the daemon responds, even with a refusal, and returns false if ctx ends first. Nothing is
// written until then, because the cleanup of a previous installation may still be running.
func (o Options) awaitDaemon(ctx context.Context, report func(error)) bool {
	for {
		err := o.askDaemon(ctx, host{o.Root})
		if err == nil || isRefusal(err) {
			return true
		}
		report(err)
		select {
		case <-ctx.Done():
			return false
		case <-time.After(watchSoon):
		}
	}
}

var errConflict = fmt.Errorf("another program keeps removing bulkhead-cni from the chain, "+
	"as Cilium does unless cni.exclusive is false, and NRI cannot take its place; pausing for %v", fightPause)

// conflicts are the times of recent repairs of the chain.
type conflicts []time.Time

// add records a repair, and returns errConflict if there were too many within a minute.
func (c *conflicts) add() error {
	recent := slices.DeleteFunc(*c, func(t time.Time) bool { return time.Since(t) > time.Minute })
	*c = append(recent, time.Now())
	if len(*c) < maxFights {
		return nil
	}
	return errConflict
}

// drain discards the events that closely follow the first one.
func drain(events *fsnotify.Watcher) {
	for {
		select {
		case <-events.Events:
		case <-events.Errors:
		case <-time.After(10 * time.Millisecond):
			return
		}
	}
}

// follow subscribes to changes in the configuration directories. It skips a missing directory, which the next pass retries.
func (o Options) follow(events *fsnotify.Watcher) {
	h := host{o.Root}
	runtimeFolders, _ := h.findFolders(o.ConfDir, o.BinDir) // the installation reports the same error
	for _, f := range runtimeFolders {
		for _, dir := range append([]string{f.conf}, h.subfolders(f.conf)...) {
			if at, err := h.at(dir); err == nil {
				_ = events.Add(at)
			}
		}
	}
}

// errStoodDown reports that the plugin was uninstalled or another watch has taken over.
var errStoodDown = errors.New("the CNI plugin was uninstalled or another watcher has started; this watcher is now idle")

// watchFile returns the path of the file that identifies the active watch.
func (o Options) watchFile() (string, error) {
	h := host{o.Root}
	dir, err := h.at(h.kept(o.StateDir).dir)
	return filepath.Join(dir, "watch"), err
}

// beginWatch makes this watch the active one by replacing the watch file, and returns the identity of the new file.
func (o Options) beginWatch() (os.FileInfo, error) {
	release, err := o.lock()
	if err != nil {
		return nil, err
	}
	defer release()
	file, err := o.watchFile()
	if err != nil {
		return nil, err
	}
	dirErr := os.MkdirAll(filepath.Dir(file), 0o700)
	writeErr := atomicfile.Options{NoSync: true}.Write(file, nil, 0o600)
	// The daemon applies the failure policy to NRI, also if no installation ever succeeds.
	recordErr := host{o.Root}.kept(o.StateDir).update(func(r *Record) { r.choose(o.FailurePolicy) })
	if err := errors.Join(dirErr, writeErr, recordErr); err != nil {
		return nil, err
	}
	return os.Stat(file)
}

// installPass runs one installation pass, or returns errStoodDown if this watch is no longer the active one. It records a
// failure for the daemon to report.
func (o Options) installPass(ctx context.Context, ownFile os.FileInfo, repairs *conflicts) error {
	release, err := o.lock()
	if err != nil {
		return err
	}
	defer release()
	file, err := o.watchFile()
	if err != nil {
		return err
	}
	current, err := os.Stat(file)
	stillActive := err == nil && os.SameFile(current, ownFile) && current.ModTime().Equal(ownFile.ModTime())
	if !stillActive {
		return errStoodDown
	}
	k := host{o.Root}.kept(o.StateDir)
	k.forgetGone()
	before := len(k.lists())
	changed, err := o.install(ctx)
	newNetworks := max(len(k.lists())-before, 0)
	if changed > newNetworks { // chaining a new network does not count as a repair
		err = errors.Join(err, repairs.add())
	}
	if err != nil && ctx.Err() == nil {
		return errors.Join(err, k.update(func(r *Record) { r.Error = err.Error() }))
	}
	return err
}
