package install

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// kept is what we remember of the lists that we changed, below the daemon's state and nowhere near a runtime:
//
//	STATE/cni/original/etc/cni/net.d/10-main.conf       as the main plugin wrote it, byte for byte
//	STATE/cni/installed/etc/cni/net.d/10-main.conflist  as we left it
//	STATE/cni/mirrored/etc/cni/net.d/…                  a mirror, when it last matched its source
//	STATE/cni/istio/etc/cni/net.d/…                     empty: istio-cni edits this list
//	STATE/cni/record.json                               see [Record]
type kept struct {
	host
	dir string
}

func (h host) kept(stateDir string) kept { return kept{h, filepath.Join(stateDir, "cni")} }

func (k kept) original(file string) string  { return filepath.Join(k.dir, "original", file) }
func (k kept) installed(file string) string { return filepath.Join(k.dir, "installed", file) }
func (k kept) mirrored(file string) string  { return filepath.Join(k.dir, "mirrored", file) }

// put writes down what a list was and what it will be. The original comes first: a run that ends in between leaves
// a list of which we know nothing yet, and in which we are not. Where we are in it already it is no original.
func (k kept) put(n network, after []byte) error {
	if isCopy(n.to) {
		return k.write(k.installed(n.to), after) // the original stays in place
	}
	if n.list.ours() >= 0 {
		if _, _, err := k.originalOf(n.to); err != nil {
			return nil // chained by hand
		}
		return k.write(k.installed(n.to), after)
	}
	if err := k.write(k.original(n.file), n.text); err != nil {
		return err
	}
	for _, was := range formerNames(n.to) { // of another time
		if was != n.file {
			if err := k.remove(k.original(was)); err != nil {
				return err
			}
		}
	}
	return k.write(k.installed(n.to), after)
}

// lists names those that we were put into.
func (k kept) lists() (out []string) {
	root, err := k.at(k.installed(""))
	if err != nil {
		return nil
	}
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error { // nothing was installed where it is not there
		if err == nil && !d.IsDir() {
			out = append(out, strings.TrimPrefix(path, root))
		}
		return nil
	})
	return out
}

// forgetGone forgets lists of nerdctl that are gone: its networks come and go with what uses them.
func (k kept) forgetGone() {
	for _, file := range k.lists() {
		if isOfNerdctl(file) && !k.there(file) {
			_ = errors.Join(k.remove(k.installed(file)), k.remove(k.original(file))) // tried again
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

// formerNames are what the file may have been called in whose place a list of ours stands: the list itself, or that of
// a single plugin.
func formerNames(list string) []string {
	stem := strings.TrimSuffix(list, endings[0])
	return []string{list, stem, stem + endings[1], stem + endings[2]}
}

// originalOf finds what stood in the place of a list that we wrote.
func (k kept) originalOf(list string) (was string, text []byte, err error) {
	for _, was := range formerNames(list) {
		if text, err := k.read(k.original(was)); err == nil {
			return was, text, nil
		}
	}
	return "", nil, fs.ErrNotExist
}
