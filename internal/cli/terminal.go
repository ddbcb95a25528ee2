package cli

import (
	"io"
	"os"

	"github.com/mattn/go-isatty"
	"golang.org/x/term"

	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// Stdout returns the printer for the text of a command's result.
func (env *Env) Stdout() terminal.Printer {
	p := env.Printer(env.Out)
	p.Color = env.Color // also while --watch collects the output in a buffer
	return p
}

// Stderr returns the printer for warnings and prompts.
func (env *Env) Stderr() terminal.Printer { return env.Printer(env.Err) }

// Printer returns the printer for one of the standard streams.
func (env *Env) Printer(w io.Writer) terminal.Printer {
	p := terminal.Printer{W: w, Columns: TerminalWidth(w), Color: hasColor(w)}
	if env.rewrites() {
		p.Rewrite = env.Suggest
	}
	return p
}

// ToneOf returns the tone of a verdict, a mode, a severity, or the verb of a preview.
func ToneOf(value string) terminal.Tone {
	switch value {
	case "deny", "breaks", "denies", "critical", "high":
		return terminal.Loss
	case "alert", "medium":
		return terminal.Warning
	case "allow", "opens", "enforce":
		return terminal.Gain
	}
	return ""
}

// Toned returns a value of [ToneOf] in its tone, as an argument for a printer.
func Toned(value string) terminal.Text { return ToneOf(value).Of(value) }

// paint colors a word. Every word gets an escape sequence of the same length, because tabwriter counts it as text.
func paint(word string) string {
	tone := ToneOf(word)
	if tone == "" {
		tone = "39" // the default color
	}
	return "\x1b[" + string(tone) + "m" + word + "\x1b[0m"
}

// Colorize colors a value of [ToneOf] in a line that is not wrapped.
func (env *Env) Colorize(s string) string {
	if env.Color {
		return paint(s)
	}
	return s
}

// hasColor reports whether the output to a stream is colored. See https://no-color.org.
func hasColor(stream any) bool { return os.Getenv("NO_COLOR") == "" && takesEscapes(stream) }

// takesEscapes reports whether a stream is a terminal that interprets escape sequences.
func takesEscapes(stream any) bool { return IsTerminal(stream) && os.Getenv("TERM") != "dumb" }

// IsTerminal reports whether stream is a terminal.
func IsTerminal(stream any) bool {
	f := fileOf(stream)
	return f != nil && isatty.IsTerminal(f.Fd())
}

// fileOf returns the file behind a stream, or nil.
func fileOf(stream any) *os.File {
	switch w := stream.(type) {
	case suggestionWriter:
		return fileOf(w.Writer)
	case *firstError:
		return fileOf(w.Writer)
	case interface{ Unwrap() any }:
		return fileOf(w.Unwrap())
	}
	f, _ := stream.(*os.File)
	return f
}

// TerminalWidth returns the number of columns of a terminal, or 0 if it is unknown.
func TerminalWidth(stream any) int {
	if !IsTerminal(stream) {
		return 0
	}
	width, _, err := term.GetSize(int(fileOf(stream).Fd()))
	if err != nil {
		return 0
	}
	return width
}
