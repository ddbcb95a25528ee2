package cni

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/utils"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/atomicfile"
)

const (
	maxPending     = 1024    // attachments in a journal
	maxPendingFile = 1 << 20 // bytes of one entry; the same limit as for a request on the socket
	maxIDInName    = 200     // bytes; keeps the file name below NAME_MAX (255)
	pendingSuffix  = ".json"
)

// Journal is a CNI journal: the attachments that started while the daemon was unavailable (failurePolicy open), one file each.
// The daemon adopts them, raises an alert and removes the file. The directory is on the socket's file system, so a
// reboot removes it together with the namespaces.
type Journal struct{ Dir string }

// Pending is one journalled attachment.
type Pending struct {
	Time    time.Time      `json:"time"`
	Cause   string         `json:"cause"` // why the daemon was unavailable
	Request api.CNIRequest `json:"request"`
	Switch  bool           `json:"switch,omitempty"` // the emergency switch was on
	Grace   bool           `json:"grace,omitempty"`  // the failure policy was auto, and nothing was enforced
}

// PendingDir returns the default directory of the journal.
func PendingDir(socket string) string { return filepath.Join(filepath.Dir(socket), "pending") }

// elsewhereSuffix ends the name of a symbolic link in the default directory that points to a journal in another directory.
const elsewhereSuffix = ".journal"

// Journals returns the default journal next to a daemon's socket, and all journals that [Journal.Announce] linked
// there.
func Journals(socket string) []Journal {
	dir := PendingDir(socket)
	out := []Journal{{dir}}
	links, _ := filepath.Glob(filepath.Join(dir, "*"+elsewhereSuffix)) // Glob fails only for an invalid pattern
	for _, link := range links {
		if to, err := os.Readlink(link); err == nil && filepath.IsAbs(to) {
			out = append(out, Journal{to})
		}
	}
	return out
}

// Announce links a journal from the default directory, so that the daemon finds it without being configured.
func (j Journal) Announce(socket string) error {
	dir := PendingDir(socket)
	if j.Dir == dir {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	sum := sha256.Sum256([]byte(j.Dir))
	err := os.Symlink(j.Dir, filepath.Join(dir, hex.EncodeToString(sum[:8])+elsewhereSuffix))
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// path returns the file of an attachment. The specification allows no '@' in a container ID, so names are unique.
// Invalid IDs and interface names are rejected.
func (j Journal) path(containerID, ifName string) (string, error) {
	if err := utils.ValidateContainerID(containerID); err != nil {
		return "", err
	}
	if err := utils.ValidateInterfaceName(ifName); err != nil {
		return "", err
	}
	if len(containerID) > maxIDInName {
		return "", fmt.Errorf("container id of %d bytes: at most %d", len(containerID), maxIDInName)
	}
	return filepath.Join(j.Dir, containerID+"@"+ifName+pendingSuffix), nil
}

// Add atomically writes an attachment, replacing an older one with the same ID and interface. It fails if the journal
// is full.
func (j Journal) Add(p Pending) error {
	path, err := j.path(p.Request.ContainerID, p.Request.IfName)
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	if len(data) > maxPendingFile {
		return fmt.Errorf("journal %s: an attachment of %d bytes, at most %d", j.Dir, len(data), maxPendingFile)
	}
	if err := os.MkdirAll(j.Dir, 0o700); err != nil {
		return err
	}
	if err := j.Room(); err != nil {
		return err
	}
	return atomicfile.Write(path, append(data, '\n'), 0o600)
}

// Room returns an error if the journal is full. Concurrent writers may exceed the limit slightly.
func (j Journal) Room() error {
	files, err := os.ReadDir(j.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(files) >= maxPending {
		return fmt.Errorf("journal %s: full, %d attachments; start the daemon, which adopts them", j.Dir, len(files))
	}
	return nil
}

// Remove deletes an attachment. A missing one is not an error.
func (j Journal) Remove(containerID, ifName string) error {
	path, err := j.path(containerID, ifName)
	if err != nil {
		return err
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// List returns the entries, sorted by container ID and interface. Unreadable ones are skipped and reported in the
// error.
func (j Journal) List() ([]Pending, error) {
	list, damaged, err := j.list()
	return list, errors.Join(append(damaged, err)...)
}

func (j Journal) list() (list []Pending, damaged []error, err error) {
	files, err := os.ReadDir(j.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), pendingSuffix) || len(list) == maxPending {
			continue
		}
		p, err := j.read(filepath.Join(j.Dir, f.Name()))
		switch {
		case errors.Is(err, fs.ErrNotExist): // removed by a concurrent DEL
		case err != nil:
			damaged = append(damaged, err)
		default:
			list = append(list, p)
		}
	}
	return list, damaged, nil
}

func (j Journal) read(path string) (p Pending, err error) {
	fi, err := os.Lstat(path)
	if err != nil {
		return p, err
	}
	if !fi.Mode().IsRegular() || fi.Size() > maxPendingFile {
		return p, fmt.Errorf("%s: not a file of at most %d bytes", path, maxPendingFile)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return p, err
	}
	if err := json.Unmarshal(data, &p); err != nil {
		return p, fmt.Errorf("%s: %w", path, err)
	}
	want, err := j.path(p.Request.ContainerID, p.Request.IfName)
	if err == nil && want != path { // Remove would not find the file
		err = fmt.Errorf("contains the attachment of %s", filepath.Base(want))
	}
	if err != nil {
		return p, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

// Keep removes the attachments of a network that are not in valid. Unreadable entries stay until their DEL removes them
// by name.
func (j Journal) Keep(network string, valid []api.CNIAttachment) error {
	list, _, err := j.list()
	errs := []error{err}
	for _, p := range list {
		r := p.Request
		if r.Network == network && !slices.Contains(valid, api.CNIAttachment{ContainerID: r.ContainerID, IfName: r.IfName}) {
			errs = append(errs, j.Remove(r.ContainerID, r.IfName))
		}
	}
	return errors.Join(errs...)
}
