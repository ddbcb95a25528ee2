package install

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// pluginName is this plugin's type in a list.
const pluginName = "bulkhead-cni"

// conflist is the text of a plugin list, with the positions of its elements. Edits only cut and insert text, which
// preserves unknown fields, their order and the formatting.
type conflist struct {
	text    []byte
	name    string // of the network
	version string
	several bool // the list has the field cniVersions
	plugins []element
}

// element is one plugin's section: text[start:end].
type element struct {
	start, end int
	kind       string // its type
}

// parseConflist parses a list as the runtimes do. Errors include the line and column.
func parseConflist(text []byte) (*conflist, error) {
	c := &conflist{text: text}
	at := func(offset int, err error) error {
		before := text[:min(max(offset-1, 0), len(text))]
		return fmt.Errorf("%d:%d: %w", 1+bytes.Count(before, []byte("\n")), len(before)-bytes.LastIndexByte(before, '\n'), err)
	}
	var syntax *json.SyntaxError
	if err := json.Unmarshal(text, &json.RawMessage{}); errors.As(err, &syntax) {
		if int(syntax.Offset) >= len(text) {
			err = errors.New("it ends too early")
		}
		return nil, at(int(syntax.Offset), err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	fail := func(err error) error { return at(int(d.InputOffset()), err) }
	if t, err := d.Token(); err != nil {
		return nil, fail(err)
	} else if t != json.Delim('{') {
		return nil, fail(errors.New("not a JSON object"))
	}
	seen := false
	for d.More() {
		key, err := d.Token()
		switch {
		case err != nil:
		case key == "plugins" && seen:
			err = errors.New("plugins is given twice")
		case key == "plugins":
			seen = true
			err = c.readPlugins(d)
		case key == "name":
			err = d.Decode(&c.name)
		case key == "cniVersion":
			err = d.Decode(&c.version)
		case key == "cniVersions":
			c.several = true
			err = d.Decode(&json.RawMessage{})
		default:
			err = d.Decode(&json.RawMessage{})
		}
		if err != nil {
			return nil, fail(err)
		}
	}
	if len(c.plugins) == 0 {
		return nil, errors.New(" it names no plugins")
	}
	return c, nil
}

func (c *conflist) readPlugins(d *json.Decoder) error {
	if t, err := d.Token(); err != nil {
		return err
	} else if t != json.Delim('[') {
		return errors.New("plugins is not a list")
	}
	for d.More() {
		var raw json.RawMessage
		if err := d.Decode(&raw); err != nil {
			return err
		}
		var plugin struct{ Type string }
		if err := json.Unmarshal(raw, &plugin); err != nil || plugin.Type == "" {
			return fmt.Errorf("plugin %d has no type", len(c.plugins)+1)
		}
		end := int(d.InputOffset())
		c.plugins = append(c.plugins, element{end - len(raw), end, plugin.Type})
	}
	_, err := d.Token()
	return err
}

// ours returns the index of this plugin's element, or -1.
func (c *conflist) ours() int {
	for i, p := range c.plugins {
		if p.kind == pluginName {
			return i
		}
	}
	return -1
}

// has reports whether the list has a plugin of a type.
func (c *conflist) has(kind string) bool {
	return slices.ContainsFunc(c.plugins, func(p element) bool { return p.kind == kind })
}

// kinds returns the types of the plugins, in order.
func (c *conflist) kinds() string {
	var out []string
	for _, p := range c.plugins {
		out = append(out, p.kind)
	}
	return strings.Join(out, ", ")
}

// with returns the list's text with an element appended, formatted like the previous one.
func (c *conflist) with(e section) []byte {
	last := c.plugins[len(c.plugins)-1]
	gap := c.text[len(bytes.TrimRight(c.text[:last.start], " \t\r\n")):last.start]
	return splice(c.text, last.end, last.end, slices.Concat([]byte(","), gap, e.like(c.text[last.start:last.end])))
}

// without returns the list's text without this plugin's elements.
func (c *conflist) without() []byte {
	out := c.text
	for i := len(c.plugins) - 1; i >= 0; i-- {
		switch p := c.plugins[i]; {
		case p.kind != pluginName:
		case i > 0:
			out = splice(out, c.plugins[i-1].end, p.end, nil)
		case len(c.plugins) > 1:
			out = splice(out, p.start, c.plugins[1].start, nil)
		}
	}
	return out
}

// splice replaces text[from:to].
func splice(text []byte, from, to int, by []byte) []byte {
	return slices.Concat(text[:from], by, text[to:])
}

// listOf wraps the configuration of a single plugin in a list, as the runtimes do with a .conf file.
func listOf(text []byte) (*conflist, error) {
	var single struct {
		Name, CNIVersion, Type string
		Plugins                json.RawMessage
	}
	if err := json.Unmarshal(text, &single); err != nil {
		return nil, fmt.Errorf(" %w", err)
	}
	if single.Type == "" || single.Plugins != nil {
		return nil, errors.New(" no configuration of a single plugin, which is what a runtime looks for in it; a list is read from a file that ends in .conflist")
	}
	var out bytes.Buffer
	quoted := func(s string) []byte { b, _ := json.Marshal(s); return b } // a string always marshals
	fmt.Fprintf(&out, "{\n  \"cniVersion\": %s,\n  \"name\": %s,\n  \"plugins\": [\n    ", quoted(single.CNIVersion), quoted(single.Name))
	out.Write(bytes.ReplaceAll(bytes.TrimSpace(text), []byte("\n"), []byte("\n    ")))
	out.WriteString("\n  ]\n}\n")
	return parseConflist(out.Bytes())
}

// section is this plugin's element of a list.
type section struct {
	Type          string          `json:"type"`
	Socket        string          `json:"socket,omitempty"`
	FailurePolicy string          `json:"failurePolicy,omitempty"`
	Capabilities  map[string]bool `json:"capabilities"`
}

// like formats the section like another element: on one line, or on several with the same indentation.
func (e section) like(other []byte) []byte {
	var out bytes.Buffer
	j := json.NewEncoder(&out)
	if first, last := bytes.IndexByte(other, '\n'), bytes.LastIndexByte(other, '\n'); first >= 0 {
		indent := func(line []byte) string { return string(line[:len(line)-len(bytes.TrimLeft(line, " \t"))]) }
		prefix := indent(other[last+1:])
		j.SetIndent(prefix, strings.TrimPrefix(indent(other[first+1:]), prefix))
	}
	_ = j.Encode(e) // strings and booleans always encode
	return bytes.TrimSpace(out.Bytes())
}

// hasSettings reports whether this plugin's element already has the values that are set in e.
func (c *conflist) hasSettings(e section) bool {
	var has section
	if json.Unmarshal(c.element(c.ours()), &has) != nil {
		return false
	}
	return (e.Socket == "" || e.Socket == has.Socket) && (e.FailurePolicy == "" || e.FailurePolicy == has.FailurePolicy) &&
		e.Capabilities[portMappings] == has.Capabilities[portMappings]
}

// portMappings is the capability through which Nomad passes the host ports of an allocation.
const portMappings = "portMappings"

// hasCapability reports whether the list has this plugin's element, and that asks for a capability.
func (c *conflist) hasCapability(name string) bool {
	var has section
	return c.ours() >= 0 && json.Unmarshal(c.element(c.ours()), &has) == nil && has.Capabilities[name]
}

// element returns the text of the i-th plugin.
func (c *conflist) element(i int) []byte { return c.text[c.plugins[i].start:c.plugins[i].end] }

// failurePolicy returns the policy of this plugin's element, which must exist.
func (c *conflist) failurePolicy() string {
	var has section
	_ = json.Unmarshal(c.element(c.ours()), &has) // a malformed value counts as unset
	return has.FailurePolicy
}
