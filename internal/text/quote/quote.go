// Package quote escapes untrusted text, such as names, labels and messages, for each output format. There is one
// function for each destination: [Text] for terminals, logs and comments, [YAML], [Shell], [Mermaid] and [Dot], which
// give one line, and [JSON].
package quote

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"
)

// Text is s for a line that people read: on a terminal, in a log, an alert's sentence, a YAML comment.
// What is not seen, or moves what is (escape sequences, line breaks, right-to-left marks, bytes that are
// no UTF-8), is written as in Go: "\x1b", "\n", "\u202e". Quotes and backslashes stay as they are.
func Text(s string) string {
	if !strings.ContainsFunc(s, unseen) && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		switch _, size := utf8.DecodeRuneInString(s[i:]); {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case unseen(r):
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func unseen(r rune) bool { return !strconv.IsPrint(r) }

// JSON is text of JSON with what is not seen written as escapes, which mean the same.
func JSON(text []byte) []byte {
	if !bytes.ContainsFunc(text, hidden) {
		return text
	}
	var out []byte
	for _, r := range string(text) {
		switch a, b := utf16.EncodeRune(r); {
		case !hidden(r):
			out = utf8.AppendRune(out, r)
		case r > 0xffff:
			out = fmt.Appendf(out, `\u%04x\u%04x`, a, b)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return out
}

func hidden(r rune) bool { return r >= 0x7f && unseen(r) }

// Compiled when first used: the CNI plugin starts for each container and mostly quotes nothing.
var (
	// plainYAML is text that no YAML reader takes for a number, a date or an indicator.
	plainYAML = expression(`^[A-Za-z_/][A-Za-z0-9_./-]*$`)
	// wordYAML is what YAML 1.1 or 1.2 has as a truth value or as nothing.
	wordYAML = expression(`^(?i:true|false|yes|no|on|off|y|n|null)$`)

	plainShell = expression(`^[A-Za-z0-9_@%+=:,./-]+$`)
)

func expression(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// YAML is s as one scalar, a key or a value, in block and in flow style: plain where every reader takes
// it for the same string, else in double quotes. Bytes that are no UTF-8, which YAML cannot hold, become
// U+FFFD.
func YAML(s string) string {
	if plainYAML().MatchString(s) && !wordYAML().MatchString(s) {
		return s
	}
	return strconv.Quote(strings.ToValidUTF8(s, "\uFFFD")) // Go's escapes are YAML's, too
}

// Shell is s as one word of a command line that people paste into sh, bash or zsh. A word that begins
// with "-" is still an option to the command: put "--" before it.
func Shell(s string) string {
	switch {
	case plainShell().MatchString(s):
		return s
	case !strings.ContainsFunc(s, unseen) && utf8.ValidString(s):
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	var b strings.Builder
	b.WriteString("$'")
	for i, r := range s {
		_, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == '\'' || r == '\\':
			b.WriteString(`\` + string(r))
		case unseen(r) || r == utf8.RuneError && size == 1:
			for _, c := range []byte(s[i : i+size]) {
				fmt.Fprintf(&b, `\%03o`, c) // three digits always: what follows may be one
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String() + "'"
}

var entities = strings.NewReplacer(`#`, "#35;", `"`, "#quot;", "&", "#amp;", "<", "#lt;", ">", "#gt;", "`", "#96;")

// Mermaid is s as the label of a node or an edge, in quotes.
func Mermaid(s string) string { return `"` + entities.Replace(Text(s)) + `"` }

var dotEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "&", "&amp;")

// Dot is s as a name or label of Graphviz, in quotes.
func Dot(s string) string { return `"` + dotEscapes.Replace(Text(s)) + `"` }
