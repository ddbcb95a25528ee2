package cli

import (
	"errors"
	"io"
	"testing"
)

func TestPrintReturnsWriteError(t *testing.T) {
	r, w := io.Pipe()
	r.Close()
	for _, commands := range []map[string]string{nil, {"status": "kubectl bulkhead status"}} {
		env := &Env{Out: w, commands: commands}
		if err := env.Print(nil, func() { env.Table("NAME", nil) }); !errors.Is(err, io.ErrClosedPipe) || env.Out != w {
			t.Errorf("commands %v: error %v, output %T", commands, err, env.Out)
		}
	}
}

func TestSuggestionKeepsTheNamespaceOfACall(t *testing.T) {
	env := &Env{namespace: "shop", commands: map[string]string{"allow": "kubectl bulkhead -n shop allow"}}
	const want = "kubectl bulkhead allow shop/web pay/db TCP/80 -n pay"
	if got := env.Suggest(want); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
