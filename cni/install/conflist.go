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
	text        []byte
	name        string // of the network
	version     string
	hasVersions bool // the list has the field cniVersions
	plugins     []element
}

// element is one plugin's section: text[start:end].
type element struct {
	start, end int
	kind       string // its type
}

// parseConflist parses a list as the runtimes do. Callers print its errors directly after "FILE:". Each error therefore
// begins either with "LINE:COLUMN:" or, if it has no position, with a space.
func parseConflist(text []byte) (*conflist, error) {
	var syntax *json.SyntaxError
	if err := json.Unmarshal(text, &json.RawMessage{}); errors.As(err, &syntax) {
		if int(syntax.Offset) >= len(text) {
			err = errors.New("it ends too early")
		}
		return nil, withPosition(err, text, int(syntax.Offset))
	}
	c := &conflist{text: text}
	d := json.NewDecoder(bytes.NewReader(text))
	if err := c.readFields(d); err != nil {
		return nil, withPosition(err, text, int(d.InputOffset()))
	}
	if len(c.plugins) == 0 {
		return nil, errors.New(" it names no plugins")
	}
	return c, nil
}

// withPosition prefixes an error with the line and column of the last byte before offset.
func withPosition(err error, text []byte, offset int) error {
	index := min(max(offset-1, 0), len(text))
	before := text[:index]
	line := 1 + bytes.Count(before, []byte("\n"))
	column := index - bytes.LastIndexByte(before, '\n')
	return fmt.Errorf("%d:%d: %w", line, column, err)
}

// readFields reads the top-level object of the list.
func (c *conflist) readFields(d *json.Decoder) error {
	if t, err := d.Token(); err != nil {
		return err
	} else if t != json.Delim('{') {
		return errors.New("not a JSON object")
	}
	hasPlugins := false
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return err
		}
		switch key {
		case "plugins":
			if hasPlugins {
				return errors.New("plugins is given twice")
			}
			hasPlugins = true
			err = c.readPlugins(d)
		case "name":
			err = d.Decode(&c.name)
		case "cniVersion":
			err = d.Decode(&c.version)
		case "cniVersions":
			c.hasVersions = true
			err = d.Decode(&json.RawMessage{})
		default:
			err = d.Decode(&json.RawMessage{})
		}
		if err != nil {
			return err
		}
	}
	return nil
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
	gapStart := len(bytes.TrimRight(c.text[:last.start], " \t\r\n"))
	gap := c.text[gapStart:last.start] // the white space before the last element
	added := slices.Concat([]byte(","), gap, e.like(c.text[last.start:last.end]))
	return splice(c.text, last.end, last.end, added)
}

// without returns the list's text without this plugin's elements.
func (c *conflist) without() []byte {
	out := c.text
	for i, p := range slices.Backward(c.plugins) { // backward, so that the remaining offsets stay valid
		if p.kind != pluginName {
			continue
		}
		switch {
		case i > 0: // cut it with the comma before it
			out = splice(out, c.plugins[i-1].end, p.end, nil)
		case len(c.plugins) > 1: // cut it with the comma after it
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
		return nil, errors.New(" no configuration of a single plugin, which is what a runtime looks for in it; " +
			"a list is read from a file that ends in .conflist")
	}
	var out bytes.Buffer
	version, _ := json.Marshal(single.CNIVersion) // a string always marshals
	name, _ := json.Marshal(single.Name)
	fmt.Fprintf(&out, "{\n  \"cniVersion\": %s,\n  \"name\": %s,\n  \"plugins\": [\n    ", version, name)
	out.Write(bytes.ReplaceAll(bytes.TrimSpace(text), []byte("\n"), []byte("\n    ")))
	out.WriteString("\n  ]\n}\n")
	return parseConflist(out.Bytes())
}

// section is this plugin's element of a list.
type section struct {
	Type          string          `json:"type"`
	Socket        string          `json:"socket,omitempty"`
	FailurePolicy string          `json:"failurePolicy,omitempty"`
	Auto          string          `json:"cni.dev/bulkhead-auto,omitempty"` // see [cni.Config]
	Capabilities  map[string]bool `json:"capabilities"`
}

// like formats the section like another element: on one line, or on several with the same indentation.
func (e section) like(other []byte) []byte {
	var out bytes.Buffer
	j := json.NewEncoder(&out)
	if lines := strings.Split(string(other), "\n"); len(lines) > 1 {
		braceIndent := indentation(lines[len(lines)-1])
		fieldIndent := indentation(lines[1])
		j.SetIndent(braceIndent, strings.TrimPrefix(fieldIndent, braceIndent))
	}
	_ = j.Encode(e) // strings and booleans always encode
	return bytes.TrimSpace(out.Bytes())
}

// indentation returns the spaces and tabs at the start of a line.
func indentation(line string) string { return strings.TrimSuffix(line, strings.TrimLeft(line, " \t")) }

// hasSettings reports whether this plugin's element already has the values that are set in e.
func (c *conflist) hasSettings(e section) bool {
	var current section
	if json.Unmarshal(c.element(c.ours()), &current) != nil {
		return false
	}
	hasSocket := e.Socket == "" || e.Socket == current.Socket
	hasPolicy := e.policy() == "" || e.policy() == current.policy()
	return hasSocket && hasPolicy && e.Capabilities[portMappings] == current.Capabilities[portMappings]
}

// portMappings is the capability through which Nomad passes the host ports of an allocation.
const portMappings = "portMappings"

// hasCapability reports whether the list has this plugin's element, and that element requests the capability.
func (c *conflist) hasCapability(name string) bool {
	if c.ours() < 0 {
		return false
	}
	var current section
	err := json.Unmarshal(c.element(c.ours()), &current)
	return err == nil && current.Capabilities[name]
}

// element returns the text of the i-th plugin.
func (c *conflist) element(i int) []byte { return c.text[c.plugins[i].start:c.plugins[i].end] }

// failurePolicy returns the policy of this plugin's element, which must exist.
func (c *conflist) failurePolicy() string {
	var current section
	_ = json.Unmarshal(c.element(c.ours()), &current) // a malformed value counts as unset
	return current.policy()
}

// policy returns the failure policy that the section sets, or "".
func (e section) policy() string {
	if e.FailurePolicy == "" && e.Auto != "" {
		return policyAuto
	}
	return e.FailurePolicy
}
