package change

import (
	"testing"
)

// TestEnforcedText: the one word changes, whatever stands around it.
func TestEnforcedText(t *testing.T) {
	for text, want := range map[string]string{
		"spec:\n  mode: shadow # for now\n  podSelector: {}\n":     "spec:\n  mode: enforce # for now\n  podSelector: {}\n",
		"spec: {podSelector: {}, mode: \"shadow\"}":                "spec: {podSelector: {}, mode: \"enforce\"}",
		"spec: {é: shadow, mode: 'shadow'}":                        "spec: {é: shadow, mode: 'enforce'}",
		"metadata:\n  annotations:\n    bulkhead.dev/mode: shadow": "metadata:\n  annotations:\n    bulkhead.dev/mode: enforce",
		"{\"spec\": {\"mode\": \"shadow\"}}":                       "{\"spec\": {\"mode\": \"enforce\"}}",
		"---\n# shadow\nspec:\n  mode: shadow\n":                   "---\n# shadow\nspec:\n  mode: enforce\n",
		"spec: {mode: enforce}":                                    "spec: {mode: enforce}",
		"metadata: {name: shadow}\nspec: {}":                       "metadata: {name: shadow}\nspec: {}",
		"spec:\n  mode: &m shadow\n  x: *m\n":                      "spec:\n  mode: &m enforce\n  x: *m\n",
	} {
		if got, err := enforcedText(text); err != nil || got != want {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
}
