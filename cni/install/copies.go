package install

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// A copy is a plugin list that includes this plugin. Its name sorts directly before that of the main plugin's file, its
// source, so that runtimes load it instead. It is updated and removed with its source. There are two reasons for a
// copy:
//
//   - The source configures a single plugin and cannot contain a chain. It keeps its name, so that its owner can still
//     update and delete it.
//   - The main plugin rewrites the source at boot, before Bulkhead runs. Such a copy is a mirror: both files have the
//     same content, and an edit to either is carried over to the other.
const copySuffix = ".bulkhead.conflist"

func isCopy(file string) bool { return strings.HasSuffix(file, copySuffix) }

func isList(file string) bool { return strings.HasSuffix(file, endings[0]) }

func copyOf(source string) string {
	return strings.TrimSuffix(source, filepath.Ext(source)) + copySuffix
}

func (h host) copies(f folders) []string { return h.glob(filepath.Join(f.conf, "*"+copySuffix)) }

// sourceOf returns the file that a runtime would load without the copy, or "" if it is gone.
func (h host) sourceOf(file string) string {
	for _, ending := range slices.Sorted(slices.Values(endings)) {
		if source := strings.TrimSuffix(file, copySuffix) + ending; h.there(source) {
			return source
		}
	}
	return ""
}

// readList reads a list, or the file of a single plugin as a list.
func (h host) readList(file string) (*conflist, error) {
	text, err := h.read(file)
	if err != nil {
		return nil, err
	}
	if !isList(file) {
		return listOf(text)
	}
	return parseConflist(text)
}

// sameMainPlugin reports whether two lists start with the same configuration, ignoring formatting.
func sameMainPlugin(a, b *conflist) bool { return sameJSON(a.element(0), b.element(0)) }

// wantsMirror reports whether a list should get a mirror, because it is likely to be rewritten at boot. Lists of the
// reference bridge plugin are usually static, so they get a mirror only after they were rewritten once. No list gets a
// mirror if istio-cni is installed, because removing the mirror later would restart istio-cni; see [Options.releaseName].
func (o Options) wantsMirror(h host, n network) bool {
	excludedByOptions := !o.watching || o.noCopy || o.All || o.FailurePolicy == "open"
	if excludedByOptions {
		return false
	}
	excludedByKind := !isList(n.file) || isOfNerdctl(n.file) || n.list.isThinMultus() || n.conf == nomadConfDir
	if excludedByKind || h.hasIstio(n.folders) {
		return false
	}
	rewritten := n.list.ours() < 0 && h.there(h.kept(o.StateDir).installed(n.file))
	return rewritten || n.list.plugins[0].kind != "bridge"
}

// mirror creates or updates the copy of a chained list.
func (k kept) mirror(source string) error {
	list, err := k.readList(source)
	if err != nil || list.ours() < 0 {
		return nil // the source is being rewritten; the previous copy stays in use until the next pass
	}
	file := copyOf(source)
	if !k.holds(file, list.text) {
		if err := k.replace(file, list.text, 0o644, source, nil); err != nil {
			return err
		}
	}
	if k.holds(k.mirrored(file), list.text) {
		return nil
	}
	return k.write(k.mirrored(file), list.text)
}

// reconcileCopies brings the files that depend on copies up to date, before those copies are updated or removed.
func (k kept) reconcileCopies(f folders) error {
	return errors.Join(k.removeRemainsOfCopies(f), k.writeBack(f), k.updateDerived(f))
}

// writeBack carries edits of mirrors over to their sources: installers such as istio-cni edit only the first file of
// the directory. If both files changed, the source wins.
func (k kept) writeBack(f folders) error {
	var errs []error
	for _, file := range k.copies(f) {
		source := k.sourceOf(file)
		lastSynced, err := k.read(k.mirrored(file))
		if err != nil || !isList(source) || !k.holds(source, lastSynced) {
			continue // the copy is not a mirror, or its source has changed too
		}
		if list, err := k.readList(file); err == nil && !bytes.Equal(list.text, lastSynced) {
			errs = append(errs, k.replace(source, list.text, 0o644, source, nil))
		}
	}
	return errors.Join(errs...)
}

// removeCopies removes the copies that are obsolete, and returns their number.
func (o Options) removeCopies(h host, f folders, obsolete func(file string) bool) (removed int, err error) {
	for _, file := range h.copies(f) {
		if !obsolete(file) {
			continue
		}
		if err := o.removeCopy(h, f, file); err != nil {
			return removed, err
		}
		if o.DryRun {
			continue
		}
		removed++
		if source := h.sourceOf(file); source != "" && !isList(source) && !o.noCopy {
			fmt.Fprintf(o.Out, "%s: as it was before\n", source)
		}
	}
	return removed, nil
}

// removeCopy removes one copy, if it exists.
func (o Options) removeCopy(h host, f folders, file string) error {
	if !h.there(file) {
		return nil
	}
	if o.DryRun {
		fmt.Fprintf(o.Out, "would remove %s\n", file)
		return nil
	}
	source := h.sourceOf(file)
	knownToIstio := source != "" && h.hasIstio(f)
	if err := h.redirectReferences(f, file, source); err != nil {
		return err
	}
	k := h.kept(o.StateDir)
	if err := errors.Join(h.remove(file), h.remove(k.installed(file)), h.remove(k.mirrored(file))); err != nil {
		return err
	}
	fmt.Fprintf(o.Out, "%s: removed\n", file)
	if knownToIstio {
		return o.releaseName(h, file)
	}
	return nil
}

// undoRenames finds lists that were installed in place of a single plugin's file. It converts each into a copy and
// restores the original file.
func (k kept) undoRenames(f folders) error {
	for _, file := range k.lists() {
		source, original, err := k.originalOf(file)
		if err != nil || source == file || filepath.Dir(file) != filepath.Clean(f.conf) {
			continue
		}
		list, err := k.readList(file)
		if err != nil || list.isThinMultus() || !k.holds(k.installed(file), list.text) {
			continue
		}
		if err := k.convertToCopy(file, list.text, source, original); err != nil {
			return err
		}
	}
	return nil
}

// convertToCopy moves the list in file to the copy of source, and restores the original text of source if that is missing.
func (k kept) convertToCopy(file string, text []byte, source string, original []byte) error {
	backupErr := k.write(k.installed(copyOf(source)), text)
	copyErr := k.replace(copyOf(source), text, 0o644, file, nil)
	if err := errors.Join(backupErr, copyErr); err != nil {
		return err
	}
	if !k.there(source) {
		if err := k.replace(source, original, 0o644, file, nil); err != nil {
			return err
		}
	}
	return errors.Join(k.remove(file), k.remove(k.installed(file)))
}
