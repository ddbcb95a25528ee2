package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/api/server"
)

const screenColumns = 50

// onTerminal starts a command whose stdout and stderr are a pseudo-terminal. The screen ends when the command does.
func onTerminal(t *testing.T, stdin io.Reader, args ...string) (screen io.Reader) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	fd := int(master.Fd())
	check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	check(unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: screenColumns}))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	check(err)
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run(t.Context(), args, stdin, tty, tty)
		_ = tty.Close() // nothing is buffered
	}()
	t.Cleanup(func() {
		_ = master.Close() // ends a write that nobody reads
		<-ended
	})
	return master
}

// progressLines matches what a slow machine may add to any output.
var progressLines = regexp.MustCompile("\r\x1b\\[K(\x1b\\[\\?7l.*?\x1b\\[\\?7h)?")

func readScreen(screen io.Reader) string {
	text, _ := io.ReadAll(screen) // it ends with EIO
	return strings.ReplaceAll(progressLines.ReplaceAllString(string(text), ""), "\r\n", "\n")
}

// servePreview starts a daemon that has one answer.
func servePreview(t *testing.T, p api.Preview) (socket string) {
	dir := t.TempDir()
	data, _ := json.Marshal(p)
	for name, content := range map[string][]byte{"preview.json": data, "requests": nil} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	socket = filepath.Join(dir, "api.sock")
	s, err := server.Open(server.Config{Socket: socket}, &files{dir: dir, log: filepath.Join(dir, "requests")})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return socket
}

const anyPolicy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop}, spec: {podSelector: {}}}"

func TestTerminal(t *testing.T) {
	const remedy = "bulkhead allow shop/a-long-name shop/another-long-name TCP/5432"
	socket := servePreview(t, api.Preview{
		Warnings: []string{"to keep it: " + remedy},
		Effect: &api.Effect{Changes: []api.PermissionChange{
			{Service: "shop/db", Direction: "ingress", Peer: "shop/cart", Gains: "TCP/5432"},
			{Service: "shop/db", Direction: "ingress", Peer: "shop/\x1b[2Jorders", Gains: "TCP/5432"},
			{Service: "shop/db", Direction: "egress", Peer: "world", Loses: "TCP/443"},
		}},
	})
	args := []string{"--socket", socket, "policy", "apply", "--dry-run", "-f", "-"}
	show := func(more ...string) string {
		return readScreen(onTerminal(t, strings.NewReader(anyPolicy), slices.Concat(args, more)...))
	}
	pipe := func(more ...string) string {
		var out strings.Builder
		run(t.Context(), slices.Concat(args, more), strings.NewReader(anyPolicy), &out, &out)
		return out.String()
	}
	t.Setenv("TERM", "xterm")

	t.Setenv("NO_COLOR", "1")
	plain, piped := show(), pipe()
	if strings.Contains(plain+piped, "\x1b") || plain == piped || !slices.Equal(strings.Fields(plain), strings.Fields(piped)) {
		t.Errorf("with NO_COLOR:\n%s\npiped:\n%s\nwant the same words in other lines, and no escape sequence", plain, piped)
	}
	for line := range strings.Lines(plain) {
		if utf8.RuneCountInString(line) > screenColumns+1 && !strings.Contains(line, remedy) {
			t.Errorf("%q is wider than %d columns", line, screenColumns)
		}
	}
	if !strings.Contains(plain, remedy) {
		t.Errorf("got\n%s\nwant on one line: %s", plain, remedy)
	}

	t.Setenv("NO_COLOR", "")
	want := strings.NewReplacer("Would allow:", "\x1b[32mWould allow:\x1b[0m",
		"Would no longer allow:", "\x1b[31mWould no longer allow:\x1b[0m",
		"warning ", "\x1b[33mwarning\x1b[0m ").Replace(plain)
	if got := show(); got != want || strings.Count(got, "\x1b[0m") != 3 {
		t.Errorf("with color: got %q, want %q with three colored words", got, want)
	}
	if got := pipe(); got != piped {
		t.Errorf("piped without NO_COLOR: got %q, want %q", got, piped)
	}
	if got, want := show("-o", "json"), pipe("-o", "json"); got != want {
		t.Errorf("JSON on a terminal: got %q, want %q", got, want)
	}
}

func TestHelpOnTerminal(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"protect", "--help"}, {"help", "flags"}, {"help", "all"}} {
		var piped strings.Builder
		run(t.Context(), args, nil, &piped, &piped)
		shown := readScreen(onTerminal(t, nil, args...))
		if !slices.Equal(strings.Fields(shown), strings.Fields(piped.String())) {
			t.Errorf("%v: got\n%s\nwant the words of\n%s", args, shown, &piped)
		}
		for line := range strings.Lines(shown) {
			if utf8.RuneCountInString(line) > screenColumns+1 && !strings.HasPrefix(line, "  bulkhead ") {
				t.Errorf("%v: %q is wider than %d columns, and no example", args, line, screenColumns)
			}
		}
	}
}

// The command is slow because its input comes only after the progress.
func TestProgressOnTerminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	stdin, input := io.Pipe()
	watchdog := time.AfterFunc(time.Minute, func() { _ = input.Close() })
	defer watchdog.Stop()
	began := time.Now()
	screen := bufio.NewReader(onTerminal(t, stdin, "policy", "lint", "-f", "-"))

	first, _ := screen.ReadString(')')
	if took := time.Since(began); !strings.Contains(first, "working (") || took < 2*time.Second {
		t.Errorf("after %v, the screen has %q; want the progress, after two seconds or more", took, first)
	}
	_, _ = io.WriteString(input, anyPolicy) // if this fails, so does the check of the result
	_ = input.Close()
	rest, _ := io.ReadAll(screen)
	if last := string(rest[strings.LastIndex(string(rest), "\x1b[?7h")+1:]); !regexp.MustCompile("^\\[\\?7h\r\x1b\\[K(\\S|$)").MatchString(last) {
		t.Errorf("the screen ends with %q; want the progress erased before the result", last)
	}
}
