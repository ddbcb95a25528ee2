package manifest

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

// bom is the byte-order mark in UTF-8.
var bom = []byte("\uFEFF")

// wrongDownloads maps the first bytes of a file that was downloaded by mistake to an explanation.
var wrongDownloads = map[string]string{
	"<!DOCTYPE":               "a web page; download the raw file instead",
	"<!doctype":               "a web page; download the raw file instead",
	"<html":                   "a web page; download the raw file instead",
	"404: Not Found":          "a server's \"not found\" response; check the download URL",
	"version https://git-lfs": "a Git LFS pointer; run: git lfs pull",
}

// Text converts a file to UTF-8 that the YAML parser accepts. It removes byte-order marks, also where files were
// concatenated, replaces lone carriage returns, and rewrites the escapes that only JSON has. Line numbers are
// preserved, and so are columns except after a removed mark.
//
// It returns a *[FileError] for binary data or a legacy code page.
func Text(name string, data []byte) ([]byte, error) {
	data, err := decode(data)
	if err != nil {
		return nil, Errorf(name, 1, 1, "%w", err)
	}
	if i := firstInvalidByte(data); i >= 0 {
		line, column := positionOf(data, i)
		if data[i] == 0 {
			return nil, Errorf(name, line, column, "a zero byte: the file is binary or partly UTF-16; save it as UTF-8")
		}
		return nil, Errorf(name, line, column,
			"byte 0x%02x is not valid UTF-8: the file is in a legacy code page such as Windows-1252; save it as UTF-8", data[i])
	}
	data = withoutBOMs(data)
	for prefix, explanation := range wrongDownloads {
		if bytes.HasPrefix(data, []byte(prefix)) {
			return nil, Errorf(name, 1, 1, "%s", explanation)
		}
	}
	data = replaceLoneCRs(data)
	data = spaceAfterMarkers(data)
	return jsonAsYAML(data), nil
}

// positionOf returns the line and the column of a byte offset, both counted from 1.
func positionOf(text []byte, offset int) (line, column int) {
	before := text[:offset]
	lineStart := bytes.LastIndexByte(before, '\n') + 1
	return 1 + bytes.Count(before, []byte{'\n'}), 1 + utf8.RuneCount(before[lineStart:])
}

// decode converts UTF-16 to UTF-8. It detects UTF-16 by a byte-order mark or a zero byte in the first character.
func decode(data []byte) ([]byte, error) {
	var order unicode.Endianness
	switch {
	case bytes.HasPrefix(data, []byte{0x1f, 0x8b}):
		return nil, errors.New("the file is compressed by gzip; unpack it, or if it is a Helm chart, run: helm template")
	case bytes.HasPrefix(data, []byte{0xff, 0xfe, 0, 0}), bytes.HasPrefix(data, []byte{0, 0, 0xfe, 0xff}):
		return nil, errors.New("the file is UTF-32; save it as UTF-8")
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		order = unicode.LittleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		order = unicode.BigEndian
	case len(data) >= 2 && data[0] != 0 && data[1] == 0:
		order = unicode.LittleEndian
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

// firstInvalidByte returns the offset of the first byte that is zero or invalid UTF-8, or -1.
func firstInvalidByte(data []byte) int {
	zero := bytes.IndexByte(data, 0)
	if zero < 0 && utf8.Valid(data) {
		return -1
	}
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		invalid := r == utf8.RuneError && size == 1
		if invalid || r == 0 {
			return i
		}
		i += size
	}
	return -1
}

// withoutBOMs removes byte-order marks at the start of a line and between the values of concatenated JSON files.
// Elsewhere a mark is part of the text.
func withoutBOMs(data []byte) []byte {
	if !bytes.Contains(data, bom) {
		return data
	}
	out := make([]byte, 0, len(data))
	for {
		i := bytes.Index(data, bom)
		if i < 0 {
			return append(out, data...)
		}
		out = append(out, data[:i]...)
		data = data[i+len(bom):]
		before := bytes.TrimRight(out, " \t")
		if len(before) > 0 && !bytes.ContainsRune([]byte("\r\n}]"), rune(before[len(before)-1])) {
			out = append(out, bom...)
		}
	}
}

// replaceLoneCRs replaces each "\r" that no "\n" follows by "\n". The parser handles "\r\n" itself.
func replaceLoneCRs(data []byte) []byte {
	var out []byte
	for i := 0; ; i++ {
		next := bytes.IndexByte(data[i:], '\r')
		if next < 0 {
			break
		}
		i += next
		if i+1 < len(data) && data[i+1] == '\n' {
			continue
		}
		if out == nil { // do not modify the caller's slice
			out = bytes.Clone(data)
			data = out
		}
		data[i] = '\n'
	}
	return data
}

// spaceAfterMarkers replaces "---#" by "--- #". Kubernetes accepts both as the start of a document.
func spaceAfterMarkers(data []byte) []byte {
	if bytes.HasPrefix(data, []byte("---#")) {
		data = append([]byte("--- "), data[3:]...)
	}
	if !bytes.Contains(data, []byte("---#")) { // ReplaceAll would copy the text
		return data
	}
	return bytes.ReplaceAll(data, []byte("\n---#"), []byte("\n--- #"))
}
