package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// kept stores backups of the changed lists in the daemon's state directory, where no runtime reads them:
//
//	STATE/cni/original/etc/cni/net.d/10-main.conf       as the main plugin wrote it, byte for byte
//	STATE/cni/installed/etc/cni/net.d/10-main.conflist  as the installer wrote it
//	STATE/cni/mirrored/etc/cni/net.d/…                  a mirror, when it last matched its source
//	STATE/cni/record.json                               see [Record]
type kept struct {
	host
	dir string
}

func (h host) kept(stateDir string) kept { return kept{h, filepath.Join(stateDir, "cni")} }

func (k kept) original(file string) string  { return filepath.Join(k.dir, "original", file) }
func (k kept) installed(file string) string { return filepath.Join(k.dir, "installed", file) }
func (k kept) mirrored(file string) string  { return filepath.Join(k.dir, "mirrored", file) }

// put stores a list before and after the change. The original is written first, so an interrupted run never records a
// list without its backup. A list that already has the plugin is not stored as an original.
func (k kept) put(n network, after []byte) error {
	if isCopy(n.to) {
		return k.write(k.installed(n.to), after) // the original stays in place
	}
	if n.list.ours() >= 0 {
		if _, _, err := k.originalOf(n.to); err != nil {
			return nil // no backup: the plugin was added manually
		}
		return k.write(k.installed(n.to), after)
	}
	if err := k.write(k.original(n.file), n.text); err != nil {
		return err
	}
	for _, name := range formerNames(n.to) { // backups of earlier installations
		if name == n.file {
			continue
		}
		if err := k.remove(k.original(name)); err != nil {
			return err
		}
	}
	return k.write(k.installed(n.to), after)
}

// lists returns the paths of the lists that were chained.
func (k kept) lists() (out []string) {
	root, err := k.at(k.installed(""))
	if err != nil {
		return nil
	}
	// A missing directory means that nothing was installed.
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			out = append(out, strings.TrimPrefix(path, root))
		}
		return nil
	})
	return out
}

// forgetGone removes the backups of deleted nerdctl lists, whose networks are short-lived.
func (k kept) forgetGone() {
	for _, file := range k.lists() {
		if isOfNerdctl(file) && !k.there(file) {
			_ = errors.Join(k.remove(k.installed(file)), k.remove(k.original(file))) // the next pass retries
		}
	}
}

func (k kept) write(path string, data []byte) error {
	at, err := k.at(filepath.Dir(path))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(at, 0o700); err != nil {
		return fmt.Errorf("%w%s", named(err, filepath.Dir(path)), advice(err))
	}
	return k.replace(path, data, 0o600, "", nil)
}

// formerNames returns the possible names of the file that a list replaced, which is either a list of the same name or
// the file of a single plugin.
func formerNames(list string) []string {
	stem := strings.TrimSuffix(list, endings[0])
	return []string{list, stem, stem + endings[1], stem + endings[2]}
}

// originalOf returns the name and content of the file that a chained list replaced.
func (k kept) originalOf(list string) (name string, text []byte, err error) {
	for _, name := range formerNames(list) {
		if text, err := k.read(k.original(name)); err == nil {
			return name, text, nil
		}
	}
	return "", nil, fs.ErrNotExist
}
