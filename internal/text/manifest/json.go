package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonAsYAML rewrites JSON so that a YAML parser reads the same values. The formats differ in tabs between values, in
// the escapes "\/" and "\ud83d\ude00", and in characters that YAML requires to be escaped. A string that becomes
// shorter is followed by spaces, so that columns are preserved.
func jsonAsYAML(text []byte) []byte {
	if !looksLikeJSON(text) && !bytes.Contains(text, []byte("\n---")) {
		return text
	}
	var out []byte
	done := 0
	for _, s := range documentSpans(text) {
		doc := text[s.start:s.end]
		if !looksLikeJSON(doc) || !differsFromYAML(doc) || !beginsWithJSON(doc) {
			continue
		}
		out = append(out, text[done:s.start]...)
		out = appendAsYAML(out, doc)
		done = s.end
	}
	if done == 0 {
		return text
	}
	return append(out, text[done:]...)
}

// differsFromYAML is a quick test for anything that appendAsYAML would change.
func differsFromYAML(text []byte) bool {
	for i, c := range text {
		if c == '\t' || c >= 0x7f || c == '\\' && i+2 < len(text) && (text[i+1] == '/' || text[i+1] == 'u' && text[i+2] != '0') {
			return true
		}
	}
	return false
}

// span is a range of byte offsets.
type span struct{ start, end int }

// documentSpans returns the spans of the text between "---" lines.
func documentSpans(text []byte) []span {
	var out []span
	start := 0
	for {
		next := bytes.Index(text[start:], []byte("\n---"))
		if next < 0 {
			return append(out, span{start, len(text)})
		}
		out = append(out, span{start, start + next + 1})
		start += next + 1
	}
}

// beginsWithJSON distinguishes JSON from flow-style YAML.
func beginsWithJSON(text []byte) bool {
	if isMarker(text, "---") {
		text = text[3:]
	}
	var value json.RawMessage
	return json.NewDecoder(bytes.NewReader(text)).Decode(&value) == nil
}

// appendAsYAML appends one JSON document with the changes that jsonAsYAML describes.
func appendAsYAML(out, text []byte) []byte {
	quoted := false
	spare := 0 // the number of characters by which the current string became shorter
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == '"':
			quoted = !quoted
			out = append(out, c)
			if !quoted {
				out = append(out, bytes.Repeat([]byte{' '}, spare)...)
				spare = 0
			}
		case !quoted && c == '\t':
			out = append(out, ' ')
		case !quoted:
			out = append(out, c)
		case c != '\\' && c < 0x7f: // ASCII within a string
			out = append(out, c)
		case c == '\\' && i+1 < len(text):
			r, size := decodeEscape(text[i:])
			switch {
			case r == '/':
				out = append(out, '/')
				spare++
			case size == 12: // a surrogate pair
				out = utf8.AppendRune(out, r)
				spare += size - 1
			case size == 6 && r == utf8.RuneError: // encoding/json decodes a lone surrogate as U+FFFD
				out = append(out, `\ufffd`...)
			default:
				out = append(out, text[i:i+size]...)
			}
			i += size - 1
		default:
			r, size := utf8.DecodeRune(text[i:])
			if r > 0xffff || strconv.IsPrint(r) {
				out = append(out, text[i:i+size]...)
			} else {
				out = append(out, fmt.Sprintf(`\u%04x`, r)...)
			}
			i += size - 1
		}
	}
	return out
}

// decodeEscape decodes the escape sequence at the start of text, and returns its length in bytes.
func decodeEscape(text []byte) (rune, int) {
	if text[1] != 'u' {
		return rune(text[1]), 2
	}
	r := decodeHex(text)
	if !utf16.IsSurrogate(r) {
		return r, min(6, len(text))
	}
	if len(text) >= 12 && text[6] == '\\' && text[7] == 'u' {
		if pair := utf16.DecodeRune(r, decodeHex(text[6:])); pair != utf8.RuneError {
			return pair, 12
		}
	}
	return utf8.RuneError, 6
}

func decodeHex(text []byte) rune {
	if len(text) < 6 {
		return utf8.RuneError
	}
	n, err := strconv.ParseUint(string(text[2:6]), 16, 16)
	if err != nil {
		return utf8.RuneError
	}
	return rune(n)
}

// jsonError returns the first syntax error in a sequence of JSON values, or nil.
func jsonError(d Document) error {
	text := d.Text
	if isMarker(text, "---") {
		text = append([]byte("   "), text[3:]...)
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	for {
		var value json.RawMessage
		err := dec.Decode(&value)
		if err == nil {
			continue
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		at := len(text)
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			at = min(max(int(syntax.Offset)-1, 0), len(text))
		}
		line, column := positionOf(text, at)
		return &SyntaxError{Line: d.Line + line - 1, Column: column, What: "not JSON: " + err.Error()}
	}
}
