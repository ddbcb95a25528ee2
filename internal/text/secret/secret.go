// Package secret keeps the credentials of an HTTP request out of messages.
//
// Any part of a URL or a header may be the secret, and a server may repeat it escaped, decoded or cut off. So texts are
// compared word by word, and some harmless words are hidden too.
package secret

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
)

// minPart is the length from which a word is also recognized inside another one.
const minPart = 4

var word = regexp.MustCompile(`[\pL\pN]+`)

// publicHeaders are those that the daemon sets to well-known values.
var publicHeaders = []string{"Content-Type", "User-Agent", "Webhook-Id", "Webhook-Timestamp", "Webhook-Signature"}

// Mask hides the secrets of one request.
type Mask struct {
	words []string // in lower case
	host  string   // empty if it is public
}

// Resolve returns a configured URL or, for file://PATH, the one in that file.
func Resolve(configured string) (string, error) {
	file, err := url.Parse(configured)
	if err != nil || file.Scheme != "file" {
		return configured, nil
	}
	text, err := os.ReadFile(file.Path)
	if err != nil {
		return "", err
	}
	to := strings.TrimSpace(string(text))
	u, err := url.Parse(to)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Hostname() == "" {
		return "", fmt.Errorf("%s: want one URL that begins with http:// or https://", file.Path)
	}
	return to, nil
}

// Of returns the mask of a request. Its host is secret only if the configured URL is a file.
func Of(r *http.Request, configured string) Mask {
	query, _ := url.QueryUnescape(r.URL.RawQuery) // the raw form is there in any case
	texts := []string{r.URL.EscapedPath(), r.URL.Path, r.URL.RawQuery, query}
	if user := r.URL.User; user != nil {
		password, _ := user.Password()
		basic := http.Request{Header: http.Header{}}
		basic.SetBasicAuth(user.Username(), password)
		texts = append(texts, user.String(), user.Username(), password, basic.Header.Get("Authorization"))
	}
	for name, values := range r.Header {
		if !slices.Contains(publicHeaders, name) {
			texts = append(texts, values...)
		}
	}

	m := Mask{words: word.FindAllString(strings.ToLower(strings.Join(texts, " ")), -1)}
	if strings.HasPrefix(strings.ToLower(configured), "file:") {
		m.host = r.URL.Hostname()
	}
	return m
}

// Text replaces the secrets in a text with asterisks.
func (m Mask) Text(text string) string {
	if m.host != "" {
		text = strings.NewReplacer(m.host, "***", strings.ToLower(m.host), "***").Replace(text)
	}
	return word.ReplaceAllStringFunc(text, func(w string) string {
		lower := strings.ToLower(w)
		reveals := func(s string) bool {
			return s == lower || min(len(s), len(lower)) >= minPart && (strings.Contains(lower, s) || strings.Contains(s, lower))
		}
		if slices.ContainsFunc(m.words, reveals) {
			return "***"
		}
		return w
	})
}

// Error returns an error of an HTTP client without the request's URL and secrets.
func (m Mask) Error(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	return masked{err, m.Text(err.Error())}
}

type masked struct {
	cause error
	text  string
}

func (e masked) Error() string { return e.text }

func (e masked) Is(target error) bool { return errors.Is(e.cause, target) }
