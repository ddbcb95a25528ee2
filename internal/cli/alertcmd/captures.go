package alertcmd

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

const (
	// listedPackets is the number of packets that are printed for each capture.
	listedPackets = 20
	// maxCaptureSize limits a download, in bytes. It is twice the size at which a daemon ends a capture.
	maxCaptureSize = 128 << 20
)

// capturesOf lists the captures of an incident on all nodes.
func (a *app) capturesOf(ctx context.Context, list []alert.Alert) ([]api.Capture, api.Coverage, error) {
	var r api.CapturesRequest
	for _, al := range list {
		r.Alerts = append(r.Alerts, al.ID)
		if al.Details != nil && al.Details.ClientID != "" { // the capture may have begun before the incident
			r.Alerts = append(r.Alerts, al.Details.ClientID)
		}
	}
	captures, coverage, err := cli.Gather(ctx, a.Env, func(ctx context.Context) ([]api.Capture, error) { return a.Client().Captures(ctx, r) })
	if err == nil {
		a.WarnMissing(coverage)
	}
	return captures, coverage, err
}

// Capture is a packet capture of an incident, with its first packets.
type Capture struct {
	api.Capture
	Packets [][]string `json:"packets,omitempty"` // of each: time, source, destination, bytes and protocols
	More    bool       `json:"more,omitempty"`    // further packets follow
	Empty   bool       `json:"empty,omitempty"`   // it was read, and has no packets
}

// firstPackets reads the beginning of each capture of an incident.
func (a *app) firstPackets(ctx context.Context, list []alert.Alert) (out []Capture) {
	if !slices.ContainsFunc(list, func(al alert.Alert) bool { return al.Details != nil && len(al.Details.Responses) > 0 }) {
		return nil
	}
	captures, _, err := a.capturesOf(ctx, list)
	if err != nil && !api.HasCode(err, api.NotFound) { // an older daemon serves none
		a.Warn("list captures: %v", err)
	}
	for _, c := range captures {
		rows, err := packetRows(a.openCapture(ctx, c), listedPackets+1)
		if err != nil {
			a.Warn("read capture %s: %v", c.Name, err)
		}
		out = append(out, Capture{
			Capture: c,
			Packets: rows[:min(len(rows), listedPackets)],
			More:    len(rows) > listedPackets,
			Empty:   err == nil && len(rows) == 0,
		})
	}
	return out
}

// saveCaptures copies the captures of an incident to a folder.
func (a *app) saveCaptures(ctx context.Context, list []alert.Alert, dir string) error {
	captures, coverage, err := a.capturesOf(ctx, list)
	if api.HasCode(err, api.NotFound) {
		return fmt.Errorf("the daemon serves no captures (%w); upgrade it to the version of this program", err)
	}
	if err != nil {
		return err
	}

	var errs []error
	for _, c := range captures {
		if err := a.saveCapture(ctx, c, dir); err != nil {
			errs = append(errs, fmt.Errorf("save capture %s: %w", quote.Text(c.Name), err))
		}
	}
	if missing := coverage.Gaps(); len(missing) > 0 {
		errs = append(errs, fmt.Errorf("any captures on %s were not saved; try again when all nodes answer", cli.NodeNames(missing)))
	} else if len(captures) == 0 {
		return fmt.Errorf(`alert %s: no node has a capture; an automatic response with "do: capture" writes one`, quote.Text(list[0].ID))
	}
	return errors.Join(errs...)
}

func (a *app) saveCapture(ctx context.Context, c api.Capture, dir string) error {
	if c.Size < 0 || c.Size > maxCaptureSize {
		return fmt.Errorf("%d bytes: want at most %d MiB", c.Size, maxCaptureSize>>20)
	}
	data := make([]byte, c.Size)
	if _, err := io.ReadFull(a.openCapture(ctx, c), data); err != nil {
		return err
	}

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(dir, url.QueryEscape(c.Node+"-"+c.Name)) // a node must not choose the folder
	if err := atomicfile.Write(path, data, 0o600); err != nil {
		return err
	}
	fmt.Fprintf(a.Err, "saved %s\n", path)
	return nil
}

// openCapture returns the content of a capture, up to the size with which it was listed.
func (a *app) openCapture(ctx context.Context, c api.Capture) io.Reader {
	fetch := func(offset int64) ([]byte, error) {
		part, err := a.RawClient().ReadCapture(ctx, api.CaptureRead{Node: c.Node, Name: c.Name, Offset: offset})
		if err != nil {
			return nil, err
		}
		return base64.StdEncoding.DecodeString(part.Base64)
	}
	return io.LimitReader(&partReader{fetch: fetch}, min(c.Size, maxCaptureSize))
}

// partReader fetches each part of a remote file when it is needed.
type partReader struct {
	fetch  func(offset int64) ([]byte, error)
	offset int64
	unread []byte
}

func (r *partReader) Read(p []byte) (n int, err error) {
	if len(r.unread) == 0 {
		if r.unread, err = r.fetch(r.offset); err != nil {
			return 0, err
		}
		if len(r.unread) == 0 {
			return 0, io.EOF
		}
	}
	n = copy(p, r.unread)
	r.unread = r.unread[n:]
	r.offset += int64(n)
	return n, nil
}
