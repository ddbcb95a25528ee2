package install

import (
	"bytes"
	"encoding/json"
	"errors"
	"path/filepath"
)

// Multus generates its configuration from the first other file of the directory, which may be chained already. The
// thin plugin embeds that file under "delegates"; the thick plugin refers to it by path.

// isThinMultus reports whether the main plugin is Multus' thin plugin. Its file never gets a copy: at its next start it
// would embed the copy, and so call itself.
func (c *conflist) isThinMultus() bool { return c.plugins[0].kind == "multus" }

// unchainDelegates removes our element from the lists that a configuration embeds, and preserves all other text.
func unchainDelegates(text []byte) []byte {
	var config struct{ Plugins, Delegates []json.RawMessage }
	if json.Unmarshal(text, &config) != nil {
		return text
	}
	for _, plugin := range config.Plugins {
		text = bytes.Replace(text, plugin, unchainDelegates(plugin), 1)
	}
	for _, delegate := range config.Delegates {
		if list, err := parseConflist(delegate); err == nil {
			text = bytes.Replace(text, delegate, list.without(), 1)
		}
	}
	return text
}

// redirectReferences makes the files that refer to a copy refer to its source, if there is one.
func (h host) redirectReferences(f folders, file, source string) error {
	if source == "" {
		return nil
	}
	from := []byte("/" + filepath.Base(file))
	to := []byte("/" + filepath.Base(source))
	_, err := h.editAll(f, func(text []byte) []byte { return bytes.ReplaceAll(text, from, to) })
	return err
}

// editAll applies edit to every network file of a directory, and returns the files that changed.
func (h host) editAll(f folders, edit func([]byte) []byte) (changed []string, err error) {
	var errs []error
	for _, file := range h.networkFiles(f) {
		text, err := h.read(file)
		if err != nil {
			continue // a runtime cannot load it either
		}
		if after := edit(text); !bytes.Equal(after, text) {
			changed = append(changed, file)
			errs = append(errs, h.replace(file, after, 0o644, file, nil))
		}
	}
	return changed, errors.Join(errs...)
}
