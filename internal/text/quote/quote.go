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

// Text escapes s for one line of a terminal, a log, an alert or a YAML comment. Unprintable characters, such as escape
// sequences, line breaks, right-to-left marks and invalid UTF-8, are written as in Go: "\x1b", "\n", "\u202e". Quotes and
// backslashes are unchanged.
func Text(s string) string {
	if !strings.ContainsFunc(s, unprintable) && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		_, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case unprintable(r):
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func unprintable(r rune) bool { return !strconv.IsPrint(r) }

// JSON replaces the unprintable characters of a JSON text by equivalent escapes.
func JSON(text []byte) []byte {
	if !bytes.ContainsFunc(text, needsJSONEscape) {
		return text
	}
	var out []byte
	for _, r := range string(text) {
		switch {
		case !needsJSONEscape(r):
			out = utf8.AppendRune(out, r)
		case r > 0xffff:
			high, low := utf16.EncodeRune(r) // JSON needs a surrogate pair
			out = fmt.Appendf(out, `\u%04x\u%04x`, high, low)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return out
}

func needsJSONEscape(r rune) bool { return r >= 0x7f && unprintable(r) }

// These patterns are compiled on first use, because the CNI plugin starts for each container and rarely quotes anything.
var (
	// plainYAML matches text that no YAML parser reads as a number, a date or an indicator.
	plainYAML = expression(`^[A-Za-z_/][A-Za-z0-9_./-]*$`)
	// wordYAML matches the booleans and nulls of YAML 1.1 and 1.2.
	wordYAML = expression(`^(?i:true|false|yes|no|on|off|y|n|null)$`)

	plainShell = expression(`^[A-Za-z0-9_@%+=:,./-]+$`)
)

func expression(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// YAML formats s as a key or value, in block or flow style. It adds double quotes unless every parser reads the plain
// text as the same string. Invalid UTF-8, which YAML cannot represent, becomes U+FFFD.
func YAML(s string) string {
	if plainYAML().MatchString(s) && !wordYAML().MatchString(s) {
		return s
	}
	return strconv.Quote(strings.ToValidUTF8(s, "\uFFFD")) // Go's escapes are YAML's, too
}

// Script quotes s as one word of a POSIX shell script. Unprintable characters are kept, because only some shells have
// escapes for them.
func Script(s string) string {
	if plainShell().MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Shell quotes s as one word of a command that users paste into sh, bash or zsh. A word that begins with "-" is still
// an option to the command, so put "--" before it.
func Shell(s string) string {
	if !strings.ContainsFunc(s, unprintable) && utf8.ValidString(s) {
		return Script(s)
	}
	var b strings.Builder
	b.WriteString("$'")
	for i, r := range s {
		_, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == '\'' || r == '\\':
			b.WriteString(`\` + string(r))
		case unprintable(r) || r == utf8.RuneError && size == 1:
			for _, c := range []byte(s[i : i+size]) {
				fmt.Fprintf(&b, `\%03o`, c) // always three digits, because a digit may follow
			}
		default:
			b.WriteRune(r)
		}
	}
	return b.String() + "'"
}

var entities = strings.NewReplacer(`#`, "#35;", `"`, "#quot;", "&", "#amp;", "<", "#lt;", ">", "#gt;", "`", "#96;")

// Mermaid quotes s as the label of a node or an edge.
func Mermaid(s string) string { return `"` + entities.Replace(Text(s)) + `"` }

var dotEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "&", "&amp;")

// Dot quotes s as a name or label for Graphviz.
func Dot(s string) string { return `"` + dotEscapes.Replace(Text(s)) + `"` }
