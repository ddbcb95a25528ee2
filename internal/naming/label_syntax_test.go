package naming

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/validate/content"
)

func TestSyntaxIsThatOfKubernetes(t *testing.T) {
	parts := []string{"", "a", "Z", "7", "-", "_", ".", "/", " ", "é", strings.Repeat("a", 62), strings.Repeat("a.", 126)}
	texts := []string{""}
	for range 4 {
		var longer []string
		for _, text := range texts {
			for _, part := range parts {
				longer = append(longer, text+part)
			}
		}
		texts = longer
	}

	for _, text := range texts {
		if want := text != "" && len(content.IsLabelValue(text)) == 0; Selectable(text) != want {
			t.Errorf("value %q: want %t", text, want)
		}
		if want := len(content.IsLabelKey(text)) == 0; isLabelKey(text) != want {
			t.Errorf("key %q: want %t", text, want)
		}
	}
}
