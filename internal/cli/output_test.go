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
