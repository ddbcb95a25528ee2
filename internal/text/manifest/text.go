package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

// mark is a byte-order mark in UTF-8.
var mark = []byte("\uFEFF")

// instead is how files begin that came in the place of what was fetched.
var instead = map[string]string{
	"<!DOCTYPE":               "a web page; download the raw file instead",
	"<!doctype":               "a web page; download the raw file instead",
	"<html":                   "a web page; download the raw file instead",
	"404: Not Found":          "a server's \"not found\" response; check the download URL",
	"version https://git-lfs": "a Git LFS pointer; run: git lfs pull",
}

// Text gives a file's text in UTF-8, as the YAML reader wants it: without byte-order marks, wherever files
// were joined, with line ends that are one everywhere, and with JSON's own escapes in a form that YAML has
// too. Lines stay where they are, and so do columns but for marks. What is plain text already is given back
// as it is. name is for messages.
//
// Errors: a legacy code page, and what is no text; each "name:line:column: what".
func Text(name string, data []byte) ([]byte, error) {
	data, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s:1:1: %w", name, err)
	}
	if i := firstBad(data); i >= 0 {
		line := 1 + bytes.Count(data[:i], []byte{'\n'})
		column := 1 + utf8.RuneCount(data[bytes.LastIndexByte(data[:i], '\n')+1:i])
		if data[i] == 0 {
			return nil, fmt.Errorf("%s:%d:%d: a zero byte: the file is binary or partly UTF-16; save it as UTF-8", name, line, column)
		}
		return nil, fmt.Errorf("%s:%d:%d: byte 0x%02x is not valid UTF-8: the file is in a legacy code page such as Windows-1252; save it as UTF-8", name, line, column, data[i])
	}
	data = withoutMarks(data)
	for begins, what := range instead {
		if bytes.HasPrefix(data, []byte(begins)) {
			return nil, fmt.Errorf("%s:1:1: %s", name, what)
		}
	}
	data = lineEnds(data)
	data = separators(data)
	return jsonAsYAML(data), nil
}

// decode makes UTF-8 of UTF-16, as a byte-order mark or the zeros in the first character tell it.
func decode(data []byte) ([]byte, error) {
	order := unicode.LittleEndian
	switch {
	case bytes.HasPrefix(data, []byte{0x1f, 0x8b}):
		return nil, errors.New("the file is compressed by gzip; unpack it, or if it is a Helm chart, run: helm template")
	case bytes.HasPrefix(data, []byte{0xff, 0xfe, 0, 0}), bytes.HasPrefix(data, []byte{0, 0, 0xfe, 0xff}):
		return nil, errors.New("the file is UTF-32; save it as UTF-8")
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		order = unicode.BigEndian
	case len(data) >= 2 && data[0] != 0 && data[1] == 0:
	case len(data) >= 2 && data[0] == 0 && data[1] != 0:
		order = unicode.BigEndian
	default:
		return data, nil
	}
	if len(data)%2 != 0 {
		return nil, errors.New("the file is truncated UTF-16; save it as UTF-8")
	}
	return unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder().Bytes(data)
}

// firstBad is where the first byte stands that no text in UTF-8 has; -1: there is none.
func firstBad(data []byte) int {
	zero := bytes.IndexByte(data, 0)
	if zero < 0 && utf8.Valid(data) {
		return -1
	}
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		if r == utf8.RuneError && size == 1 || r == 0 {
			return i
		}
		i += size
	}
	return -1
}

// withoutMarks takes out marks at the beginning of lines, and those between the values of joined JSON
// files; within a line a mark is a character of the text.
func withoutMarks(data []byte) []byte {
	if !bytes.Contains(data, mark) {
		return data
	}
	out := make([]byte, 0, len(data))
	for {
		i := bytes.Index(data, mark)
		if i < 0 {
			return append(out, data...)
		}
		out = append(out, data[:i]...)
		data = data[i+len(mark):]
		before := bytes.TrimRight(out, " \t")
		if len(before) > 0 && !bytes.ContainsRune([]byte("\r\n}]"), rune(before[len(before)-1])) {
			out = append(out, mark...)
		}
	}
}

// lineEnds makes "\n" of a "\r" that stands alone. "\r\n" is read well as it is.
func lineEnds(data []byte) []byte {
	var out []byte
	for i := 0; ; i++ {
		next := bytes.IndexByte(data[i:], '\r')
		if next < 0 {
			break
		}
		if i += next; i+1 < len(data) && data[i+1] == '\n' {
			continue
		}
		if out == nil { // the caller's bytes are not written to
			out = bytes.Clone(data)
			data = out
		}
		data[i] = '\n'
	}
	return data
}

// separators writes "---#" as "--- #": the API machinery takes both for a document's beginning.
func separators(data []byte) []byte {
	if bytes.HasPrefix(data, []byte("---#")) {
		data = append([]byte("--- "), data[3:]...)
	}
	return bytes.ReplaceAll(data, []byte("\n---#"), []byte("\n--- #"))
}
