package migrate

import (
	"strings"
	"testing"
)

var (
	testLabels    = map[string]string{"a": "xyz", "has": "1", "example.com/b": ""}
	selectorCases = map[string]bool{
		``: true, `all()`: true, `!all()`: false, `has( example.com/b )`: true, `!!has(c)`: false, `has == "1"`: true,
		`c != 'x'`: true, `c not in {'x'}`: true, `a in {'x', "xyz"}`: true, `a in {}`: false, `c == ''`: false,
		`a contains 'y'`: true, `a starts with 'y'`: false, `a ends with 'z'`: true, `a=='x'||a=='xyz'`: true,
		`has(a) || has(c) && has(d)`: true, `(has(a) || has(c)) && has(d)`: false, `!(has(a) && !has(c))`: false,
	}
)

func TestSelector(t *testing.T) {
	for text, want := range selectorCases {
		if terms, err := parseSelector(text, selectorOptions{}); err != nil || matchesAny(terms, testLabels) != want {
			t.Errorf("%s: got %v, %v; want match = %v", text, terms, err, want)
		}
	}
	for text, want := range map[string]string{
		`a == x`:                   `want a quoted value before "x"`,
		`(has(a)`:                  `want ")" at the end`,
		`has(a) has(b)`:            "want && or ||",
		`a in {'x',`:               "want a quoted value",
		`global()`:                 "only in a namespaceSelector",
		strings.Repeat("(", 5000):  "nested more than 32 deep",
		strings.Repeat("!", 20000): "longer than",
		strings.Repeat("(has(a) || has(b)) && ", 40) + "all()": "more than 256 alternatives",
	} {
		if _, err := parseSelector(text, selectorOptions{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %s", text, err, want)
		}
	}
}

// FuzzSelector checks that exactly one of a selector and its negation matches.
func FuzzSelector(f *testing.F) {
	for text := range selectorCases {
		f.Add(text, false)
	}
	f.Fuzz(func(t *testing.T, text string, namespaces bool) {
		terms, err := parseSelector(text, selectorOptions{namespaces: namespaces})
		negated, negatedErr := parseSelector(text, selectorOptions{namespaces: namespaces, negate: true})
		if err == nil && negatedErr == nil && matchesAny(terms, testLabels) == matchesAny(negated, testLabels) {
			t.Errorf("%q and its negation agree", text)
		}
	})
}
