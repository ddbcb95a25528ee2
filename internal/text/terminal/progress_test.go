package terminal

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowUser answers after a minute.
type slowUser struct{}

func (slowUser) Read(b []byte) (int, error) {
	time.Sleep(time.Minute + time.Millisecond)
	return copy(b, "y\n"), nil
}

func TestProgress(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name string
		run  func(p *Progress, out io.Writer)
		want string // ~ erases the line
	}{
		{"a fast command", func(*Progress, io.Writer) { time.Sleep(1900 * ms) }, ""},
		{"a slow command", func(*Progress, io.Writer) { time.Sleep(3500 * ms) }, "~working (2s)~working (3s)~"},
		{"several short activities", func(p *Progress, _ io.Writer) {
			for _, activity := range []string{"reading", "writing"} {
				end := p.Begin(activity)
				time.Sleep(1100 * ms)
				end()
			}
			time.Sleep(time.Second)
		}, "~writing (2s)~working (3s)~"},
		{"output replaces the line", func(_ *Progress, out io.Writer) {
			time.Sleep(2500 * ms)
			fmt.Fprintln(out, "table")
			time.Sleep(2 * time.Second)
		}, "~working (2s)~table\n~working (4s)~"},
		{"a prompt stays", func(p *Progress, out io.Writer) {
			fmt.Fprint(out, "Continue? ")
			_, _ = p.Reader(slowUser{}).Read(make([]byte, 8))
			time.Sleep(3500 * ms)
		}, "Continue? ~working (3s)~"},
		{"stopped", func(p *Progress, _ io.Writer) {
			p.Stop()
			time.Sleep(time.Minute)
		}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var screen strings.Builder
			p := StartProgress(&screen)
			c.run(p, p.Writer(&screen))
			p.Stop()
			if got := strings.NewReplacer(eraseLine, "~", "\x1b[?7l", "", "\x1b[?7h", "").Replace(screen.String()); got != c.want {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
		})
	}
}
