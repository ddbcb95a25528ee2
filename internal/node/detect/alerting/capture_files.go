package alerting

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// capturePart is the number of bytes in one response.
const capturePart = 1 << 20

// captureFile matches the result of captureName. Its group is the ID of the alert.
var captureFile = regexp.MustCompile(`^\d{8}T\d{6}Z-(\w+)-[^/]*\.pcapng$`)

func captureName(began time.Time, alertID, workloadID string) string {
	return fmt.Sprintf("%s-%s-%.12s.pcapng", began.UTC().Format("20060102T150405Z"), alertID, filepath.Base(workloadID))
}

func (am *Manager) captureDir() string { return filepath.Join(am.cfg.StateDir, "captures") }

// Captures lists this node's captures of some alerts.
func (am *Manager) Captures(_ context.Context, r api.CapturesRequest) (out []api.Capture, err error) {
	files, err := os.ReadDir(am.captureDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range files {
		match := captureFile.FindStringSubmatch(f.Name())
		if match == nil || !slices.Contains(r.Alerts, match[1]) {
			continue
		}
		if info, err := f.Info(); err == nil { // otherwise a newer capture has just replaced it
			out = append(out, api.Capture{Node: am.cfg.Node, Name: f.Name(), Size: info.Size()})
		}
	}
	return out, err
}

// ReadCapture returns a part of one of this node's captures.
func (am *Manager) ReadCapture(_ context.Context, r api.CaptureRead) (api.CapturePart, error) {
	if !captureFile.MatchString(r.Name) || r.Offset < 0 {
		return api.CapturePart{}, api.Errorf(api.BadRequest, "capture %q at offset %d: want a listed name and an offset from 0", r.Name, r.Offset)
	}
	f, err := os.OpenInRoot(am.captureDir(), r.Name)
	if errors.Is(err, fs.ErrNotExist) {
		err = api.Errorf(api.NotFound, "capture %q: not on node %s, which keeps the last %d", r.Name, am.cfg.Node, maxCaptures)
	}
	if err != nil {
		return api.CapturePart{}, err
	}
	defer f.Close()

	data, err := io.ReadAll(io.NewSectionReader(f, r.Offset, capturePart))
	return api.CapturePart{Base64: base64.StdEncoding.EncodeToString(data)}, err
}
