package manifest

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
)

// The limits of the input of one command. Together they keep it within 1 GiB of memory. Each is checked without parsing,
// so that a refusal is quick.
const (
	MaxFileBytes  = 64 << 20 // a dump of 10,000 pods has about 40 MiB
	MaxInputBytes = 80 << 20

	// policyWeight is how often a byte of a policy counts, because a policy is also compiled.
	policyWeight = 3

	maxInputValues  = 7_000_000 // a dump has a value in every 14 bytes
	maxInputObjects = 100_000

	// maxObjectValues limits what is parsed at once, because each value takes about 200 bytes in a tree. An API server stores
	// up to 1.5 MiB for one object.
	maxObjectValues = 1_000_000
)

// ReadFile reads a file of at most MaxFileBytes.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(path, f, MaxFileBytes)
}

// ReadAll reads a file or stream of at most limit bytes, which is a whole number of MiB.
func ReadAll(name string, r io.Reader, limit int64) ([]byte, error) {
	var size int64
	if f, ok := r.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			size = info.Size()
		}
	}

	var data bytes.Buffer
	if size <= limit {
		data.Grow(int(size) + bytes.MinRead)
		read, err := data.ReadFrom(io.LimitReader(r, limit+1))
		if err != nil {
			return nil, err
		}
		size = read
	}
	if size > limit {
		return nil, fmt.Errorf("%s is larger than %d MiB; split it", name, limit>>20)
	}
	return data.Bytes(), nil
}

// Budget adds up the files of one command. The zero value is empty.
type Budget struct {
	bytes, values, objects int

	// These cover the objects whose kind is that of a policy, of any engine.
	PolicyBytes int
	Policies    map[Type]int
}

// Add counts the result of [Text], and returns an error that names the limit if the files exceed one.
func (b *Budget) Add(name string, text []byte) error {
	isFirst := b.bytes == 0
	exceeds := func(limit int, what string) error {
		if isFirst {
			return fmt.Errorf("%s: more than %d %s; pass fewer objects", name, limit, what)
		}
		return fmt.Errorf("%s: more than %d %s with the files before it; pass fewer objects", name, limit, what)
	}
	b.bytes += len(text)
	if b.bytes > MaxInputBytes {
		return exceeds(MaxInputBytes>>20, "MiB")
	}
	b.values += countValues(text)
	if b.values > maxInputValues {
		return exceeds(maxInputValues, "values")
	}
	if bytes.Count(text, []byte("\n---"))+bytes.Count(text, []byte("\n...")) > 2*maxInputObjects { // too many to split
		return exceeds(maxInputObjects, "objects")
	}

	if b.Policies == nil {
		b.Policies = map[Type]int{}
	}
	for _, d := range Split(text) {
		objects, ofItems, _ := d.objects()
		b.objects += len(objects)
		if b.objects > maxInputObjects {
			return exceeds(maxInputObjects, "objects")
		}
		for _, s := range objects {
			object := d.Text[s.start:s.end]
			if isTooLarge(object) {
				return InFile(name, errTooLarge(d.Line+bytes.Count(d.Text[:s.start], []byte{'\n'})))
			}
			if t := ofItems.or(object); t.isPolicy() {
				b.PolicyBytes += len(object)
				b.Policies[t]++
			}
		}
		if b.bytes+(policyWeight-1)*b.PolicyBytes > MaxInputBytes {
			return exceeds(MaxInputBytes>>20, fmt.Sprintf("MiB, counting policies %d times,", policyWeight))
		}
	}
	return nil
}

// countValues estimates the keys, scalars and collections of a text by the indicators that begin them. The parser finds at
// most twice as many.
func countValues(text []byte) (n int) {
	for i, c := range text {
		switch c {
		case ',', '[', '{':
			n++
		case '-', '?':
			if i+1 < len(text) && text[i+1] <= ' ' {
				n++
			}
		case ':':
			if i+1 < len(text) && text[i+1] <= ' ' || i > 0 && text[i-1] == '"' {
				n += 2
			}
		}
	}
	return n
}

func isTooLarge(text []byte) bool {
	return len(text) > maxObjectValues && countValues(text) > maxObjectValues
}

func errTooLarge(line int) error {
	return &SyntaxError{line, 1, fmt.Sprintf("more than %d values in one object; split it", maxObjectValues)}
}

// Type is the apiVersion and the kind of an object.
type Type struct{ APIVersion, Kind string }

// objects returns the items of a list, or else the whole document. The items of a typed list need not repeat its type.
func (d Document) objects() (objects []span, ofItems Type, isList bool) {
	if l := d.outline(); l != nil {
		return l.items, typeOf(l.opening), true
	}
	return []span{{0, len(d.Text)}}, Type{}, false
}

// Types returns the apparent type of each item of a list, or else that of the document. It parses nothing, so the caller
// must verify the result.
func (d Document) Types() (types []Type, isList bool) {
	objects, ofItems, isList := d.objects()
	for _, s := range objects {
		types = append(types, ofItems.or(d.Text[s.start:s.end]))
	}
	return types, isList
}

// or returns t, or the type of an object if t has no kind.
func (t Type) or(object []byte) Type {
	if t.Kind == "" {
		return typeOf(object)
	}
	return t
}

// typeOf returns the first apiVersion and the first kind in an object, without parsing it. For a list, the kind is that of
// its items, or empty if the text does not have it.
func typeOf(object []byte) Type {
	return Type{firstValue(object, "apiVersion"), strings.TrimSuffix(firstValue(object, "kind"), "List")}
}

func (t Type) isPolicy() bool { return strings.HasSuffix(t.Kind, "Policy") || t.Kind == "AddressGroup" }

// firstValue returns the word after the first occurrence of a key, or "".
func firstValue(object []byte, key string) string {
	const longest = 64
	for {
		_, rest, found := bytes.Cut(object, []byte(key))
		if !found {
			return ""
		}
		object = rest
		rest, found = bytes.CutPrefix(bytes.TrimLeft(rest, `"' `), []byte(":"))
		if found {
			word := bytes.TrimLeft(rest[:min(len(rest), longest)], `"' `)
			if end := bytes.IndexAny(word, "\"', }\r\n"); end >= 0 {
				word = word[:end]
			}
			if len(word) > 0 && string(word) != "List" {
				return string(word)
			}
		}
	}
}
