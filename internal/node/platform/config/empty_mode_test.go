package config

import "testing"

func TestEmptyMode(t *testing.T) {
	for text, valid := range map[string]bool{"defaultMode:": false, "defaultMode: ~": false, "namespaceModes: {shop: }": false, "namespaceModes:": true} {
		if _, err := Parse("c.yaml", []byte(text)); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
}
