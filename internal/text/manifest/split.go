package manifest

import (
	"bytes"
	"encoding/json"
)

// Document is one document of a text.
type Document struct {
	Text []byte
	Line int // on which Text begins, from 1
}

// Split cuts what [Text] gave into its documents. Together they are the text, byte for byte. A document
// begins at a line "---" and after a line "...", wherever these stand (YAML 1.2.2, 9.1.2: no scalar may hold
// one), and in JSON with each value.
func Split(text []byte) []Document {
	var out []Document
	start, line := 0, 1
	cut := func(at int) {
		if at > start {
			out = append(out, values(Document{text[start:at], line})...)
			line += bytes.Count(text[start:at], []byte{'\n'})
			start = at
		}
	}
	for pos := 0; pos < len(text); {
		end := pos + bytes.IndexByte(text[pos:], '\n') + 1
		if end == pos {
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

// onlyDirectives says whether there are YAML directives and nothing else but comments: they belong to the
// document that follows.
func onlyDirectives(text []byte) bool {
	if bytes.IndexByte(text, '%') < 0 {
		return false
	}
	found := false
	for row := range bytes.Lines(text) {
		switch row = bytes.TrimSpace(row); {
		case len(row) == 0 || row[0] == '#':
		case row[0] == '%':
			found = true
		default:
			return false
		}
	}
	return found
}

// values cuts a document of JSON that holds several values, one after the other.
func values(d Document) []Document {
	if !looksLikeJSON(d.Text) {
		return []Document{d}
	}
	skip := 0
	if isMarker(d.Text, "---") {
		skip = 3
	}
	dec := json.NewDecoder(bytes.NewReader(d.Text[skip:]))
	var ends []int
	for {
		var one json.RawMessage
		if dec.Decode(&one) != nil {
			break
		}
		ends = append(ends, skip+int(dec.InputOffset()))
	}
	if len(ends) < 2 {
		return []Document{d}
	}
	var out []Document
	start, line := 0, d.Line
	for i, end := range ends {
		if i == len(ends)-1 {
			end = len(d.Text)
		} else if d.Text[end] == '\n' { // a line's end belongs to the line
			end++
		}
		out = append(out, Document{d.Text[start:end], line})
		line += bytes.Count(d.Text[start:end], []byte{'\n'})
		start = end
	}
	return out
}

// looksLikeJSON looks at the first character behind a marker.
func looksLikeJSON(text []byte) bool {
	if isMarker(text, "---") {
		text = text[3:]
	}
	text = bytes.TrimLeft(text, " \t\r\n")
	return len(text) > 0 && (text[0] == '{' || text[0] == '[')
}
