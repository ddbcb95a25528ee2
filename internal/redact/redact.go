// Package redact replaces names and addresses in a support bundle with consistent pseudonyms.
package redact

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// plainKeys are the fields that contain keywords, numbers or versions, which are not redacted. Another type may use the same
// key for free text, so a value of more than one word is redacted like a message.
var plainKeys = []string{
	"mode", "kind", "severity", "verdict", "protocol", "version", "commit", "go", "kernel", "state", "direction", "check", "do",
	"technique", "cause", "runtime", "isolated", "from", "onDeny",
}

// sentenceKeys are the fields that contain messages with embedded names.
var sentenceKeys = []string{
	"text", "reason", "advice", "error", "warnings", "policyErrors", "unguarded", "waits", "missing", "wrong", "expiring",
	"fix", "unguardedCause",
}

var (
	// word is a part of a sentence that may be a name.
	word = regexp.MustCompile(`[\pL\pN_./:@%*-]+`)
	// english matches an ordinary word, a number, a duration, a time or a range.
	english = regexp.MustCompile(`^(\pL+|[0-9.]+(s|m|h|ms|MiB)?|[0-9]{2}(:[0-9]{2})+|[0-9]+-[0-9]+)[.:]?$`)
)

// Redactor replaces each name with a pseudonym that is consistent and cannot be reversed.
type Redactor struct {
	key   []byte
	names map[string]bool // the names that Learn has found, which messages may contain too
	known []string        // the kinds of alerts, which look like names because of their hyphens
}

// New returns a Redactor with a random key.
func New() *Redactor {
	r := &Redactor{key: make([]byte, 32), names: map[string]bool{}}
	_, _ = rand.Read(r.key) // never fails
	for _, k := range alert.Kinds {
		r.known = append(r.known, string(k))
	}
	return r
}

// name returns the pseudonym of a name. Each part of "namespace/name" gets its own.
func (r *Redactor) name(s string) string {
	parts := strings.Split(s, "/")
	for i, p := range parts {
		if p != "" {
			mac := hmac.New(sha256.New, r.key)
			mac.Write([]byte(p))
			parts[i] = "x" + hex.EncodeToString(mac.Sum(nil)[:4])
		}
	}
	return strings.Join(parts, "/")
}

// Learn records the names in v, the decoded JSON value of field key, so that they are also replaced inside
// messages.
func (r *Redactor) Learn(key string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			if text, ok := x.(string); ok && describesChange(key, k) {
				r.learnChange(text)
			} else {
				r.Learn(k, x)
			}
		}
	case []any:
		for _, x := range v {
			r.Learn(key, x)
		}
	case string:
		if !slices.Contains(plainKeys, key) && !slices.Contains(sentenceKeys, key) {
			for _, part := range strings.FieldsFunc(v, func(c rune) bool { return c == '/' || c == ' ' }) {
				r.names[part] = true
			}
		}
	}
}

// describesChange reports whether a field of an alert describes the change that cut a connection.
func describesChange(parent, key string) bool {
	return parent == "details" && key == "cause" || parent == "edges" && (key == "change" || key == "until")
}

// changeWords are the words in the description of a change that are known not to be names.
var changeWords = strings.Fields(`a after and annotation API bulkhead by came change files from generation history in it
	kubectl Kubernetes label labels made mode number of on or policies policy policyDir restore rollback the to undo what
	with Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec`)

// learnChange treats all unknown words in the description of a change as names. It names the node that made the change,
// which may have left the cluster and appear in no other field.
func (r *Redactor) learnChange(text string) {
	for _, w := range word.FindAllString(text, -1) {
		w = strings.TrimRight(w, ".:")
		if strings.ContainsFunc(w, unicode.IsLetter) && !slices.Contains(changeWords, w) {
			r.names[w] = true
		}
	}
}

// Redact returns a copy of v, the decoded JSON value of field key, with names replaced.
func (r *Redactor) Redact(key string, v any) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		for k, x := range v {
			switch {
			case key == "labels" || key == "namespaceLabels":
				out[r.name(k)] = r.Redact("", x)
			case key == "details" && k == "version": // the value of a label
				out[k] = r.Redact("", x)
			default:
				out[k] = r.Redact(k, x)
			}
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, x := range v {
			out[i] = r.Redact(key, x)
		}
		return out
	case string:
		plain := slices.Contains(plainKeys, key)
		keyword := plain && !strings.Contains(v, " ")
		if v == "" || keyword || isTimestamp(v) {
			return v
		}
		if plain || slices.Contains(sentenceKeys, key) {
			return word.ReplaceAllStringFunc(v, r.inSentence)
		}
		return r.name(v)
	}
	return v
}

// inSentence replaces s if it is a known name or does not look like an ordinary word.
func (r *Redactor) inSentence(s string) string {
	bare := strings.TrimRight(s, ".:")
	ordinary := english.MatchString(s) || slices.Contains(r.known, bare)
	dotted := strings.Count(bare, ".") > 1 // such as an IPv4 address, which the english pattern mistakes for a number
	if r.names[bare] || !ordinary || dotted {
		return r.name(bare) + s[len(bare):]
	}
	return s
}

func isTimestamp(s string) bool {
	_, err := time.Parse(time.RFC3339Nano, s)
	return err == nil
}
