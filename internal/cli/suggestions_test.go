package cli

import "testing"

func TestSuggestionsRepeatTheNamespaceWhereItApplies(t *testing.T) {
	env := &Env{namespace: "shop", commands: map[string]string{"allow": "kubectl bulkhead -n shop allow"}}
	for arguments, repeats := range map[string]bool{
		"shop/web ops/db TCP/5432":        true,
		"ops/mon shop/web TCP/8080":       true,
		"web 198.51.100.0/24 TCP/443":     true,
		"3fa2c1":                          true,
		"ops/mon 198.51.100.20 TCP/443":   false,
		"ops/mon api.example lookup":      false,
		"shop/web ops/db TCP/5432 -n ops": false,
		"-A":                              false,
	} {
		want := "run: kubectl bulkhead allow " + arguments
		if repeats {
			want = "run: kubectl bulkhead -n shop allow " + arguments
		}
		if got := env.Suggest("run: bulkhead allow " + arguments); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := env.Suggest(want); got != want {
			t.Errorf("adapted twice: got %q, want %q", got, want)
		}
	}
}

func TestSuggestionsKeepQuotedArguments(t *testing.T) {
	env := &Env{commands: map[string]string{"protect": "kubectl bulkhead protect", "policy": "kubectl bulkhead policy"}}
	const text = "the service's step: bulkhead protect --out 'my bulkhead policy files'; then: bulkhead policy get"
	const want = "the service's step: kubectl bulkhead protect --out 'my bulkhead policy files'; then: kubectl bulkhead policy get"
	if got := env.Suggest(text); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
