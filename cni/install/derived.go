package install

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
)

// A derived list is another installer's copy of the main plugin's list, with that installer's plugin appended. It sorts
// first. It gets no mirror, because its installer would derive the next version from that mirror.

// isDerived reports whether a list was derived from another one that sorts after it in the directory. The other list
// has the same network name and main plugin, but lacks one of this list's plugins.
func (h host) isDerived(n network) bool {
	return slices.ContainsFunc(h.networkFiles(n.folders), func(file string) bool {
		if file <= n.file || isCopy(file) {
			return false
		}
		base, err := h.readList(file)
		if err != nil {
			return false
		}
		sameNetwork := base.name == n.list.name && base.plugins[0].kind == n.list.plugins[0].kind
		isAdded := func(p element) bool { return p.kind != pluginName && !base.has(p.kind) }
		return sameNetwork && slices.ContainsFunc(n.list.plugins, isAdded)
	})
}

// updateDerived carries the main plugin's changes over to the lists that were derived from an outdated copy. When the main
// plugin rewrites its file at boot, the copy stays outdated until this installer runs. By then, other installers may have
// derived their lists from it.
func (h host) updateDerived(f folders) error {
	var errs []error
	for _, file := range h.copies(f) {
		source := h.sourceOf(file)
		old, oldErr := h.readList(file)
		current, err := h.readList(source)
		if oldErr != nil || err != nil {
			continue
		}
		sameSinglePlugin := !isList(source) && sameMainPlugin(old, current)
		if sameSinglePlugin || slices.EqualFunc(old.mainPlugins(), current.mainPlugins(), sameJSON) {
			continue // the copy is up to date
		}
		derived := h.listsExtending(f, file, old)
		if len(derived) == 0 {
			continue
		}
		// Update the copy first. As soon as the list of istio-cni lacks one of the copy's plugins, istio-cni derives it from
		// the copy again, which would undo the update.
		errs = append(errs, h.replace(file, old.rebased(old, current), 0o644, file, nil))
		for other, list := range derived {
			errs = append(errs, h.replace(other, list.rebased(old, current), 0o644, other, nil))
		}
	}
	return errors.Join(errs...)
}

// listsExtending returns the lists that sort before a file and extend its list, by path.
func (h host) listsExtending(f folders, file string, base *conflist) map[string]*conflist {
	out := map[string]*conflist{}
	for _, other := range h.networkFiles(f) {
		if other >= file || !isList(other) || isCopy(other) {
			continue
		}
		if list, err := h.readList(other); err == nil && list.extends(base) {
			out[other] = list
		}
	}
	return out
}

// addsItself reports whether a plugin has an installer that adds it to existing lists.
func addsItself(kind string) bool {
	return kind == pluginName || kind == istioPlugin || kind == "linkerd-cni"
}

// mainPlugins returns the text of each plugin that the list's author has put there.
func (c *conflist) mainPlugins() (out [][]byte) {
	for i, p := range c.plugins {
		if !addsItself(p.kind) {
			out = append(out, c.element(i))
		}
	}
	return out
}

// extends reports whether the list is of the same network as base, and starts with its main plugins.
func (c *conflist) extends(base *conflist) bool {
	own := c.mainPlugins()
	inherited := base.mainPlugins()
	return c.name == base.name && len(own) >= len(inherited) && slices.EqualFunc(own[:len(inherited)], inherited, sameJSON)
}

// rebased returns the text of current, with the plugins that this list adds to old.
func (c *conflist) rebased(old, current *conflist) []byte {
	plugins := current.mainPlugins()
	toSkip := len(old.mainPlugins()) // the list begins with these, and those of current replace them
	for i, p := range c.plugins {
		if toSkip > 0 && !addsItself(p.kind) {
			toSkip--
			continue
		}
		plugins = append(plugins, c.element(i))
	}
	first := current.plugins[0]
	last := current.plugins[len(current.plugins)-1]
	return splice(current.text, first.start, last.end, bytes.Join(plugins, []byte(", ")))
}

// sameJSON reports whether two texts are valid and equal, ignoring formatting.
func sameJSON(a, b []byte) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
