package alerting

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/capture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/dataplane"
)

const (
	// maxCapture limits one file of packets, in bytes.
	maxCapture = 64 << 20
	// maxCaptures is the number of most recent files that are kept.
	maxCaptures = 16
)

// capture writes the traffic of a workload to a file in stateDir/captures.
func (am *Manager) capture(r *activeResponse, w dataplane.Workload, preview bool) (text string, started bool, err error) {
	hostIndex := 0 // index of the first interface on the host
	for _, i := range w.Record().Interfaces {
		hostIndex = cmp.Or(hostIndex, i.HostIndex)
	}
	if hostIndex == 0 {
		return "", false, fmt.Errorf("%s has no interface with an end on the host", w)
	}
	dir := am.captureDir()
	path := filepath.Join(dir, captureName(r.Began, r.Alert, w.ID()))
	if preview {
		return fmt.Sprintf("packets of %s would go to %s", am.nameOf(w), path), false, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", false, err
	}
	if err := makeRoom(dir); err != nil {
		return "", false, err
	}
	ctx, stop := context.WithTimeout(w.Context(), r.Until.Sub(r.Began))
	r.stop = stop
	comment := fmt.Sprintf("%s, alert %s", w, r.Alert)
	am.dataplane.Go(func() {
		defer stop()
		frames, err := capture.ToFile(ctx, hostIndex, path, comment, maxCapture)
		am.log.Info("capture ended", "workload", comment, "file", path, "count", frames, "err", err)
	})
	return fmt.Sprintf("packets of %s go to %s, %d MiB at most,", am.nameOf(w), path, maxCapture>>20), true, nil
}

// makeRoom removes the oldest files. Their names begin with a timestamp.
func makeRoom(dir string) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(e os.DirEntry) bool { return !strings.HasSuffix(e.Name(), ".pcapng") })
	excess := max(0, len(list)+1-maxCaptures) // 1 for the new file
	for _, e := range list[:excess] {         // ReadDir sorts by name
		if err := os.Remove(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
