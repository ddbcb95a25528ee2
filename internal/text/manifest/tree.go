package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// SyntaxError is an error in a document's YAML or JSON, with its position in the file.
type SyntaxError struct {
	Line, Column int
	What         string
}

func (e *SyntaxError) Error() string { return fmt.Sprintf("%d:%d: %s", e.Line, e.Column, e.What) }

// Root parses the document. It returns nil if the document is empty. The line numbers of nodes count from 1 at the
// first line of the document. An error is a *[SyntaxError].
func (d Document) Root() (*yaml.Node, error) {
	if isTooLarge(d.Text) {
		return nil, errTooLarge(d.Line)
	}
	dec := yaml.NewDecoder(bytes.NewReader(d.Text))
	var root, more yaml.Node
	switch err := dec.Decode(&root); {
	case errors.Is(err, io.EOF):
		return nil, nil
	case err != nil:
		return nil, d.Place(err)
	}
	if err := dec.Decode(&more); !errors.Is(err, io.EOF) {
		if err == nil { // the parser accepts some line breaks that YAML 1.2 does not define
			return nil, &SyntaxError{d.Line + more.Line - 1, 1, "not YAML: another document begins here without a --- separator"}
		}
		return nil, d.Place(err)
	}
	if len(root.Content) == 0 || root.Content[0].ShortTag() == "!!null" {
		return nil, nil
	}
	return root.Content[0], nil
}

var (
	yamlLine  = regexp.MustCompile(`^yaml: (?:unmarshal errors:\n\s*)?(?:line (\d+): )?`)
	otherLine = regexp.MustCompile(`at line (\d+)`)
	// yaml.v3 counts the lines of its parser's errors from 0 and those of its scanner from 1. fromZero
	// matches the parser's errors, and can be removed when yaml.v3 counts both alike.
	fromZero = regexp.MustCompile(`^did not find expected (?:<|node content|'-' indicator|key|',' or)`)
)

// hasKey reports whether a line has a key of a mapping, is a comment, or is empty.
func hasKey(row []byte) bool {
	row = bytes.TrimRight(row, " \r")
	isComment := bytes.HasPrefix(bytes.TrimLeft(row, " "), []byte("#"))
	return len(row) == 0 || isComment || bytes.Contains(row, []byte(": ")) || bytes.HasSuffix(row, []byte(":"))
}

// failingLine returns the line at which the parser failed. The parser reports only the line on which the enclosing list or
// mapping begins, which is passed as from (counted from 0). failingLine therefore searches for the shortest prefix of the
// document that fails with the same error.
func (d Document) failingLine(err error, from int) int {
	ends := []int{0}
	for i, c := range d.Text {
		if c == '\n' {
			ends = append(ends, i+1)
		}
	}
	ends = append(ends, len(d.Text))
	from = min(max(from+1, 1), len(ends)-1)
	return from + sort.Search(len(ends)-1-from, func(i int) bool {
		var root yaml.Node
		prefixErr := yaml.NewDecoder(bytes.NewReader(d.Text[:ends[from+i]])).Decode(&root)
		return prefixErr != nil && prefixErr.Error() == err.Error()
	})
}

// controlCharError locates a control character, which the parser rejects without a position. It returns nil for other
// errors.
func (d Document) controlCharError(err error) error {
	if !strings.Contains(err.Error(), "control characters") {
		return nil
	}
	isControl := func(r rune) bool { return r == 0x7f || (r < ' ' && !strings.ContainsRune("\t\r\n", r)) }
	at := bytes.IndexFunc(d.Text, isControl)
	if at < 0 {
		return nil
	}
	message := fmt.Sprintf("not YAML: a control character, 0x%02x; remove it", d.Text[at])
	if d.Text[at] == 0x1b {
		message = "not YAML: the text contains terminal color codes; generate it without color"
	}
	start := bytes.LastIndexByte(d.Text[:at], '\n') + 1
	return &SyntaxError{d.Line + bytes.Count(d.Text[:at], []byte{'\n'}), utf8.RuneCount(d.Text[start:at]) + 1, message}
}

// Place converts an error of the YAML parser to a *[SyntaxError] and adds the likely cause. The parser reports only a
// line, so the column is that of the line's first character other than a blank.
func (d Document) Place(err error) error {
	if placedErr := d.controlCharError(err); placedErr != nil {
		return placedErr
	}
	if looksLikeJSON(d.Text) && beginsWithJSON(d.Text) { // the first value is valid, so the error is in a later one
		if placedErr := jsonError(d); placedErr != nil {
			return placedErr
		}
	}
	line, message := splitParserError(err)
	if fromZero.MatchString(message) {
		line = d.failingLine(err, line)
	}
	message = otherLine.ReplaceAllStringFunc(message, func(s string) string {
		n, _ := strconv.Atoi(strings.TrimPrefix(s, "at line "))
		return "at line " + strconv.Itoa(d.Line+n-1)
	})
	lines := bytes.Split(d.Text, []byte{'\n'})
	line = min(max(line, 1), len(lines))
	for line > 1 && len(bytes.TrimSpace(lines[line-1])) == 0 { // the parser skipped blank lines before it failed
		line--
	}
	row := lines[line-1]
	indent := len(row) - len(bytes.TrimLeft(row, " \t"))
	return &SyntaxError{d.Line + line - 1, indent + 1, "not YAML: " + message + d.likelyCause(message, lines, line)}
}

// splitParserError separates an error of the YAML parser into its line number and its message. line is 0 if the error
// names no line.
func splitParserError(err error) (line int, message string) {
	m := yamlLine.FindStringSubmatch(err.Error())
	if m == nil {
		return 0, err.Error()
	}
	if n, err := strconv.Atoi(m[1]); err == nil {
		line = n
	}
	return line, strings.ReplaceAll(strings.TrimPrefix(err.Error(), m[0]), "\n", " ")
}

// likelyCause returns a hint to append to the parser's message, or "". line is the failing one of lines, counted from 1.
func (d Document) likelyCause(message string, lines [][]byte, line int) string {
	row := lines[line-1]
	content := bytes.TrimLeft(row, " \t")
	switch {
	case bytes.HasPrefix(d.Text, []byte("<<<<<<< ")), bytes.Contains(d.Text, []byte("\n<<<<<<< ")):
		return "; the file has a merge conflict at the line that begins with <<<<<<<; resolve it"
	case bytes.IndexByte(row[:len(row)-len(content)], '\t') >= 0:
		return "; the line is indented with a tab, but YAML requires spaces"
	case bytes.Contains(bytes.Join(lines[max(line-2, 0):line], nil), []byte("\u00a0")):
		return "; the line contains a no-break space, often copied from a web page; use a plain space"
	case bytes.HasPrefix(content, []byte("```")):
		return "; the line is a Markdown code fence; remove it"
	case bytes.Contains(d.Text, []byte("{{")):
		return "; a template must be rendered first; for a Helm chart, run: helm template"
	case strings.Contains(message, "'-' indicator"):
		return `; the line is indented like the list above it but has no "- "`
	case strings.Contains(message, "unknown anchor"), strings.Contains(message, "cannot start"),
		strings.Contains(message, "alphabetic or numeric"):
		return "; put quotes around text that begins with one of * & ! % @ `"
	case strings.Contains(message, "expected ':'"):
		return "; the line is not \"key: value\": is a space missing after the colon?"
	case strings.Contains(message, "end of stream"):
		return "; a quote is not closed"
	case strings.Contains(message, "expected ',' or"):
		return "; a bracket or brace is not closed"
	case strings.Contains(message, "expected key") && bytes.ContainsAny(row, `"'`):
		return "; a quote ends before the text does"
	case strings.Contains(message, "expected key"):
		return "; the line's indentation matches no line above it"
	case strings.HasPrefix(message, "mapping values") && line > 1 && !hasKey(lines[line-2]):
		return `; the line above is not "key: value": is a space missing after the colon?`
	case strings.HasPrefix(message, "mapping values"):
		return `; the line is indented deeper than the one above, or has a second ": "`
	}
	if at := bytes.Index(d.Text, []byte(":\u00a0")); at >= 0 { // the parser may fail many lines later
		line, _ := positionOf(d.Text, at)
		return fmt.Sprintf("; line %d has a no-break space after its colon; use a plain space", d.Line+line-1)
	}
	return ""
}

// Field returns the key and the value of a field of a mapping. Both are nil if the field is absent, or if n is nil or
// not a mapping. It follows neither aliases nor merge keys.
func Field(n *yaml.Node, name string) (key, value *yaml.Node) {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil, nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return n.Content[i], n.Content[i+1]
		}
	}
	return nil, nil
}

// Value is like [Field], but returns only the value.
func Value(n *yaml.Node, name string) *yaml.Node {
	_, value := Field(n, name)
	return value
}
