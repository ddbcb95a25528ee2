package manifest

import (
	"bytes"
	"encoding/json"
)

// Document is one document of a text.
type Document struct {
	Text []byte
	Line int // the line on which Text begins, counted from 1
}

// Split separates the result of [Text] into documents, whose concatenation equals the text. A document begins at any
// line "---" and after any line "...", because no scalar may contain them (YAML 1.2.2, 9.1.2). In JSON, each value is a
// document.
func Split(text []byte) []Document {
	var out []Document
	start := 0
	line := 1
	cut := func(at int) {
		if at > start {
			out = append(out, splitJSONValues(Document{text[start:at], line})...)
			line += bytes.Count(text[start:at], []byte{'\n'})
			start = at
		}
	}
	for pos := 0; pos < len(text); {
		end := pos + bytes.IndexByte(text[pos:], '\n') + 1
		if end == pos { // the last line has no newline
			end = len(text)
		}
		switch row := text[pos:end]; {
		case isMarker(row, "---") && !onlyDirectives(text[start:pos]):
			cut(pos)
		case isMarker(row, "..."):
			cut(end)
		}
		pos = end
	}
	cut(len(text))
	return out
}

func isMarker(row []byte, marker string) bool {
	return bytes.HasPrefix(row, []byte(marker)) && (len(row) == 3 || bytes.IndexByte([]byte(" \t\r\n"), row[3]) >= 0)
}

// onlyDirectives reports whether text has YAML directives and otherwise only comments. Directives belong to the
// document that follows.
func onlyDirectives(text []byte) bool {
	if bytes.IndexByte(text, '%') < 0 {
		return false
	}
	found := false
	for row := range bytes.Lines(text) {
		row = bytes.TrimSpace(row)
		switch {
		case len(row) == 0 || row[0] == '#': // a blank line or a comment
		case row[0] == '%':
			found = true
		default:
			return false
		}
	}
	return found
}

// splitJSONValues splits a document that is a sequence of JSON values.
func splitJSONValues(d Document) []Document {
	if !looksLikeJSON(d.Text) || isOneCollection(d.Text) {
		return []Document{d}
	}
	skip := 0
	if isMarker(d.Text, "---") {
		skip = 3
	}
	dec := json.NewDecoder(bytes.NewReader(d.Text[skip:]))
	var ends []int
	for {
		var value json.RawMessage
		if dec.Decode(&value) != nil {
			break
		}
		ends = append(ends, skip+int(dec.InputOffset()))
	}
	if len(ends) < 2 {
		return []Document{d}
	}
	var out []Document
	start := 0
	line := d.Line
	for i, end := range ends {
		if i == len(ends)-1 {
			end = len(d.Text)
		} else if d.Text[end] == '\n' { // keep the newline with the value
			end++
		}
		out = append(out, Document{d.Text[start:end], line})
		line += bytes.Count(d.Text[start:end], []byte{'\n'})
		start = end
	}
	return out
}

// looksLikeJSON reports whether text begins with a brace or a bracket, after an optional marker.
func looksLikeJSON(text []byte) bool {
	if isMarker(text, "---") {
		text = text[3:]
	}
	text = bytes.TrimLeft(text, " \t\r\n")
	return len(text) > 0 && (text[0] == '{' || text[0] == '[')
}
