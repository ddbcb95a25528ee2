package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// View is all that the printer of a result gets besides that result: a stream and the words of the platform. A printer
// therefore cannot query the daemon, and its text has no fact that -o json lacks.
//
// A printer writes each line once, either to the view or to [View.Detail]. The view never changes the text.
type View struct {
	terminal.Printer
	Platform

	details bool // --details, --dry-run or -o wide
	wide    bool // tables keep long cells
}

// NewView returns a view that writes plain text to w.
func NewView(w io.Writer, p Platform, details bool) View {
	return View{Printer: terminal.Printer{W: w}, Platform: p, details: details}
}

// View returns the view of a standard stream. An everyday command uses [Render] instead.
func (env *Env) View(w io.Writer) View {
	isColoredOutput := w == env.Out && env.Color // also while --watch collects the output in a buffer
	if rewriting, ok := w.(suggestionWriter); ok {
		w = rewriting.Writer
	}
	v := NewView(w, env.Platform(), !env.brief)
	v.Columns = TerminalWidth(w)
	v.Color = isColoredOutput || hasColor(w)
	v.wide = env.Output == "wide"
	return v
}

// Render writes a result as JSON or YAML, or passes it to print.
func Render[R any](env *Env, result R, print func(View, R)) error {
	if !env.PrintsText() {
		return env.Print(result, nil)
	}
	return RenderPart(env, env.Out, result, print)
}

// RenderPart prints a part of a result before the command ends, such as the preview before a prompt. It prints text
// whatever the output format is. w is env.Out or env.Err.
func RenderPart[R any](env *Env, w io.Writer, result R, print func(View, R)) error {
	// The printer gets what a script would decode, so it cannot depend on a field that the JSON omits.
	document, err := json.Marshal(result)
	if err != nil {
		return err
	}
	var decoded R
	if err := json.Unmarshal(document, &decoded); err != nil {
		return err
	}
	escapeControls(&decoded)

	v := env.View(w)
	out := &firstError{Writer: v.W}
	v.W = out
	print(v, decoded)
	return out.err
}

// Detail returns the view for the lines that only --details prints. Nothing that a user must act on is a detail.
func (v View) Detail() View {
	if !v.details {
		v.W = io.Discard
	}
	return v
}

// DetailIf returns [View.Detail] if a line is a detail, and otherwise v.
func (v View) DetailIf(isDetail bool) View {
	if isDetail {
		return v.Detail()
	}
	return v
}

// Line writes one line that is never wrapped.
func (v View) Line(format string, args ...any) { fmt.Fprintf(v.W, format+"\n", args...) }

// Omitted states how many items of a list were written as details, unless they are visible.
func (v View) Omitted(indent string, n int) {
	if n > 0 && !v.details {
		v.Line("%sand %d more; --details lists them", indent, n)
	}
}

// CountDetails is like [View.Omitted] for a list of which no item may be visible. label names the items.
func (v View) CountDetails(label string, n int) {
	if n > 0 && !v.details {
		v.Line("%s%d more; --details lists them", label, n)
	}
}

// DetailsHint states what --details adds, unless that is visible.
func (v View) DetailsHint(what string) {
	if !v.details {
		v.Prose("To list %s, add --details.", what)
	}
}

// maxCell is the maximum width of a table cell without -o wide.
const maxCell = 60

var coloredColumns = []string{"VERDICT", "MODE", "SEVERITY"}

// Table writes rows under a header. An empty cell becomes a dash, unless it is the last of its row.
func (v View) Table(header string, rows [][]string) {
	names := strings.Fields(header)
	w := tabwriter.NewWriter(v.W, 0, 0, 2, ' ', 0)
	for _, row := range append([][]string{names}, rows...) {
		for i, cell := range row {
			cell = v.cell(cell, i == len(row)-1)
			if i > 0 {
				fmt.Fprint(w, "\t")
			}
			if v.Color && slices.Contains(coloredColumns, names[i]) {
				cell = paint(cell)
			} else if cell == "" && i < len(row)-1 {
				cell = "-"
			}
			fmt.Fprint(w, cell)
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // the stream records the error
}

// cell escapes text for a table and elides the middle of long values, except in the last column.
func (v View) cell(text string, last bool) string {
	text = quote.Text(text)
	if r := []rune(text); len(r) > maxCell && !last && !v.wide {
		const head = maxCell * 2 / 3
		const tail = maxCell - head - 1
		text = string(r[:head]) + "…" + string(r[len(r)-tail:])
	}
	return text
}
