package migrate

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// value is a part of an object, with its position. Accessors report a value of the wrong type as
// invalid and return a zero value, so callers need no error handling.
type value struct {
	object *object
	tree
	path string
}

func (v value) source() string {
	return fmt.Sprintf("%s:%d", v.object.file, v.object.offset+v.line)
}

// child returns a field of a mapping, or n if there is no such field.
func child(n *yaml.Node, key string) *yaml.Node {
	return cmp.Or(manifest.Value(n, key), n)
}

func as[T any](v value, want string) T {
	out, ok := v.data.(T)
	if !ok && v.present() {
		v.invalid("want %s", want)
	}
	return out
}

func (v value) present() bool   { return v.data != nil }
func (v value) text() string    { return as[string](v, "a string") }
func (v value) boolean() bool   { return as[bool](v, "true or false") }
func (v value) fields() mapping { return as[mapping](v, "a mapping") }

// keys returns the keys of a mapping, sorted.
func (v value) keys() (out []string) {
	for _, field := range v.fields() {
		out = append(out, field.key)
	}
	return out
}

// filled reports whether the value is present and is not an empty string, list or mapping.
func (v value) filled() bool {
	switch data := reflect.ValueOf(v.data); data.Kind() {
	case reflect.String, reflect.Slice, reflect.Map:
		return data.Len() > 0
	}
	return v.present()
}

func (v value) get(key string) value {
	field, found := v.fields().find(key)
	if !found {
		field.line = v.line
	}
	return value{object: v.object, tree: field, path: strings.TrimPrefix(v.path+"."+key, ".")}
}

func (v value) items() []value {
	var out []value
	for i, t := range as[sequence](v, "a list") {
		item := value{object: v.object, tree: t, path: fmt.Sprintf("%s[%d]", v.path, i)}
		if !item.present() {
			item.invalid("the list item is empty")
		}
		out = append(out, item)
	}
	return out
}

// only reports fields other than the known ones, because they could change the meaning.
func (v value) only(known ...string) value {
	for _, key := range v.keys() {
		if slices.Contains(known, key) {
			continue
		}
		if near := policy.Nearest(key, known); near != "" {
			v.get(key).invalid("unknown field; did you mean %q?", near)
		} else {
			v.get(key).report(NotConvertible, "unknown field")
		}
	}
	return v
}

func (v value) textMap() map[string]string {
	out := map[string]string{}
	for _, key := range v.keys() {
		out[key] = v.get(key).text()
	}
	return out
}

// scalar returns a string or an integer as text.
func (v value) scalar() string {
	if n, ok := v.data.(int); ok {
		return strconv.Itoa(n)
	}
	return as[string](v, "a string or an integer")
}

// number parses text, which is v or a part of it, as an integer from 0 to limit.
func (v value) number(text string, limit int) int {
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > limit {
		v.invalid("%q: want a number from 0 to %d", text, limit)
		return 0
	}
	return n
}

// prefixes parses CIDRs or single addresses.
func prefixes(items ...value) []netip.Prefix {
	var out []netip.Prefix
	for _, v := range items {
		if p, err := netip.ParsePrefix(v.text()); err == nil {
			out = append(out, p.Masked())
		} else if a, err := netip.ParseAddr(v.text()); err == nil {
			out = append(out, identity.Single(a))
		} else {
			v.invalid("%q: want a CIDR such as 192.0.2.0/24", v.text())
		}
	}
	return out
}
