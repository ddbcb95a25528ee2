package policy

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// selector validates a label selector as the API server does (k8s.io/apimachinery/pkg/apis/meta/v1/validation).
func (c *checker) selector(path string, s *metav1.LabelSelector) {
	for _, key := range sortedKeys(s.MatchLabels) {
		if isSimpleKey(key) && isSimpleName(s.MatchLabels[key]) {
			continue
		}
		at := fmt.Sprintf("%s.matchLabels[%s]", path, key)
		if m := content.IsLabelKey(key); len(m) > 0 {
			c.add(at, "label %q: %s", key, firstMessage(m))
		}
		if m := content.IsLabelValue(s.MatchLabels[key]); len(m) > 0 {
			c.add(at, "value %q of label %q: %s", s.MatchLabels[key], key, firstMessage(m))
		}
	}
	operators := []string{"In", "NotIn", "Exists", "DoesNotExist"}
	for i, e := range s.MatchExpressions {
		at := fmt.Sprintf("%s.matchExpressions[%d]", path, i)
		if m := content.IsLabelKey(e.Key); len(m) > 0 {
			c.add(at+".key", "label %q: %s", e.Key, firstMessage(m))
		}
		switch op := string(e.Operator); {
		case !slices.Contains(operators, op):
			c.add(at+".operator", "operator %q: want one of %s%s", op, list(operators), didYouMean(op, operators))
		case (op == "In" || op == "NotIn") && len(e.Values) == 0:
			c.add(at+".values", "operator %s needs at least one value", op)
		case (op == "Exists" || op == "DoesNotExist") && len(e.Values) > 0:
			c.add(at+".values", "operator %s takes no values", op)
		}
		for j, v := range e.Values {
			if isSimpleName(v) {
				continue
			}
			if m := content.IsLabelValue(v); len(m) > 0 {
				c.add(fmt.Sprintf("%s.values[%d]", at, j), "value %q of label %q: %s", v, e.Key, firstMessage(m))
			}
		}
	}
}

// isSimpleName reports whether s is valid both as a label key and as a label value. It is a fast path that avoids the
// regular expressions of package validation for most selectors.
func isSimpleName(s string) bool {
	return isPlain(s) && len(s) <= content.LabelValueMaxLength && isAlphanumeric(s[len(s)-1]) && !strings.Contains(s, "/")
}

// isSimpleKey reports whether s is a simple name, optionally after a domain of lowercase letters and a slash.
func isSimpleKey(s string) bool {
	domain, name, qualified := strings.Cut(s, "/")
	if !qualified {
		return isSimpleName(s)
	}
	return isSimpleName(name) && isSimpleName(domain) && !strings.Contains(domain, "..") &&
		!strings.ContainsFunc(domain, func(r rune) bool { return r != '.' && (r < 'a' || r > 'z') })
}
