package uninstall

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api/server"
	"github.com/bulkhead-firewall/bulkhead/internal/idle"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
)

// daemonEnd limits how long cleanup waits for the daemon, which is terminated at about the same time. It is well above
// the 30 seconds after which the kubelet kills a daemon that hangs, and leaves time to clean up within the holder's 60.
const daemonEnd = 45 * time.Second

// cleanupStart limits how long the first daemon on a node waits for the cleanup process.
const cleanupStart = 30 * time.Second

// holderSuffix turns the name of the daemons' DaemonSet into that of the holders'.
const holderSuffix = "-holder"

// cleanupMark returns the path of the file that exists while a cleanup process watches the DaemonSet.
func cleanupMark(c config.Config) string { return filepath.Join(filepath.Dir(c.Socket), "cleanup") }

// AwaitCleanup delays the first start on a node until a cleanup process is watching, because Kubernetes may already
// be deleting the DaemonSet.
func AwaitCleanup(c config.Config, ctx context.Context, log *slog.Logger) {
	if c.Kubernetes == nil || c.Kubernetes.DaemonSet == "" {
		return
	}
	if startedBefore := exists(filepath.Join(c.StateDir, store.FileName)); startedBefore || exists(cleanupMark(c)) {
		return
	}

	log.Info("waiting for bulkheadd cleanup to follow the DaemonSet", "daemonset", c.Kubernetes.DaemonSet, "limit", cleanupStart)
	begin := time.Now()
	for ctx.Err() == nil && !exists(cleanupMark(c)) {
		if time.Since(begin) > cleanupStart {
			log.Warn("bulkheadd cleanup does not follow the DaemonSet: if that is deleted, this node keeps its rules; "+
				"see the log of the holder's pod", "daemonset", c.Kubernetes.DaemonSet)
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// CleanupOptions are the flags of [Cleanup].
type CleanupOptions struct {
	GossipSecret string // if set, a gossip key is kept in this Secret
	Standby      bool   // the process runs in the daemon's pod, in case the holder's is deleted first
}

// Cleanup waits until ctx ends and cleans up the node if the DaemonSet was deleted or no longer selects it. It runs
// in the holder's pod, which a failed upgrade does not take away, and as a standby in the daemon's; see [duty].
func Cleanup(c config.Config, ctx context.Context, o CleanupOptions, out io.Writer) error {
	removal, err := newRemoval(c, "", out)
	if err != nil {
		return err
	}
	holder, err := newRemoval(c, holderSuffix, out)
	if err != nil {
		return err
	}
	duty, err := openDuty(filepath.Dir(c.Socket))
	if err != nil {
		return err
	}
	defer duty.close()

	// The watches outlive ctx, because the deletion of the DaemonSet is checked after ctx has ended.
	watchCtx, stopWatches := context.WithCancel(context.WithoutCancel(ctx))
	var watches sync.WaitGroup
	defer watches.Wait()
	defer stopWatches()
	watches.Go(func() { removal.Run(watchCtx) })
	if o.GossipSecret != "" {
		watches.Go(func() { removal.FillSecret(watchCtx, o.GossipSecret, "cluster.keys", newGossipKey()) })
	}

	token := time.Now().String() // identifies this process in the marker
	if !o.Standby {
		_ = os.Remove(cleanupMark(c)) // the DaemonSet is not being watched yet
	}
	select {
	case <-removal.Followed():
		if err = duty.take(); err == nil && !o.Standby {
			err = os.WriteFile(cleanupMark(c), []byte(token), 0o600)
		}
		if err != nil {
			return err
		}
		idle.Shrink()
		<-ctx.Done()
	case <-ctx.Done():
	}

	var removed bool
	if o.Standby {
		text, _ := os.ReadFile(cleanupMark(c)) // that of a holder which has ended, if any
		token = string(text)
		removed, err = duty.endStandby(watchCtx, removal)
	} else {
		removed, err = duty.endHolder(watchCtx, removal, holder)
	}
	if err != nil {
		return fmt.Errorf("%w whether the DaemonSet %s was deleted: rules stay on this node; "+
			"if it was, run there: bulkhead-cni uninstall", err, c.Kubernetes.DaemonSet)
	}
	if !removed {
		return nil
	}

	// The node comes first, because the kubelet may not wait for many policies.
	err = leaveAfterDaemon(c, token, out)
	if takenOver(c, token) {
		return err
	}
	return errors.Join(err, removal.WithdrawStatuses(watchCtx))
}

// newRemoval returns the watcher of the configured DaemonSet, or of the one whose name has a further suffix.
func newRemoval(c config.Config, suffix string, out io.Writer) (*live.Removal, error) {
	if c.Kubernetes == nil || c.Kubernetes.DaemonSet == "" {
		return nil, errors.New("kubernetes.daemonSet is not configured: cannot determine when to clean up this node")
	}
	namespace, name, _ := strings.Cut(c.Kubernetes.DaemonSet, "/")
	settings := live.Config{
		Kubeconfig: c.Kubernetes.Kubeconfig,
		InCluster:  c.Kubernetes.InCluster,
		Agent:      "bulkheadd/" + version.Release(),
	}
	removal, err := live.NewRemoval(settings, namespace, name+suffix, slog.New(slog.NewTextHandler(out, nil)))
	if err != nil {
		return nil, err
	}
	removal.Node = c.Node
	return removal, nil
}

// leaveAfterDaemon waits until the daemon has stopped and then cleans up, unless a newer installation takes over.
func leaveAfterDaemon(c config.Config, token string, out io.Writer) error {
	begin := time.Now()
	for !takenOver(c, token) {
		unlock, err := server.Alone(c.Socket)
		if err == nil {
			defer unlock()
			return leave(c, token, out)
		}
		if time.Since(begin) > daemonEnd {
			return fmt.Errorf("%w; nothing was cleaned up", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Fprintf(out, "the DaemonSet %s was deleted and recreated: its new pods take over this node\n", c.Kubernetes.DaemonSet)
	return nil
}

// takenOver reports whether the cleanup process of a newer installation has replaced the marker.
func takenOver(c config.Config, token string) bool {
	text, err := os.ReadFile(cleanupMark(c))
	return err == nil && string(text) != token
}

// leave removes Bulkhead from the node: first the plugin, so that new containers start without it, then the rules,
// then the state. The caller blocks other daemons until the socket directory, which goes last, is empty.
func leave(c config.Config, token string, out io.Writer) error {
	args := []string{"uninstall", "--state-dir", c.StateDir}
	if c.Kubernetes.CNIConfDir != "" {
		args = append(args, "--conf-dir", c.Kubernetes.CNIConfDir, "--bin-dir", c.Kubernetes.CNIBinDir)
	}
	text, err := exec.Command("bulkhead-cni", args...).CombinedOutput()
	fmt.Fprintf(out, "the DaemonSet %s is gone from this node: cleaning up this node\n%s", c.Kubernetes.DaemonSet, text)
	if err != nil {
		return fmt.Errorf("bulkhead-cni uninstall: %w; run it on the node", err) // the chain still needs a daemon
	}
	errs := []error{releaseAll(c, nil, out)}
	isNewerMarker := func(path string) bool { return path == cleanupMark(c) && takenOver(c, token) }
	for _, dir := range []string{c.StateDir, filepath.Dir(c.AlertLog), filepath.Dir(c.Socket)} {
		if filepath.Base(dir) == "bulkhead" { // any other directory may contain files of other programs
			errs = append(errs, emptyDir(dir, isNewerMarker))
		}
	}
	return errors.Join(errs...)
}

// emptyDir removes the contents of a directory except the paths to keep. The directory itself is a mount point.
func emptyDir(dir string, keep func(path string) bool) error {
	entries, err := os.ReadDir(dir)
	errs := []error{err}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); !keep(path) {
			errs = append(errs, os.RemoveAll(path))
		}
	}
	return errors.Join(errs...)
}

// newGossipKey returns a key file with one AES-256 key.
func newGossipKey() []byte {
	key := make([]byte, 32)
	rand.Read(key)
	return base64.StdEncoding.AppendEncode(nil, key)
}
