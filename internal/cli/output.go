package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// Print writes v as JSON or YAML, or calls text, which writes human-readable output to env.Out. It returns the first
// error of those writes, so text need not check them.
func (env *Env) Print(v any, text func()) error {
	if env.held != nil && env.Out == env.held.out {
		return env.held.keep(v)
	}
	switch env.Output {
	case "json":
		return env.writeJSON(v, "  ")
	case "yaml":
		return env.writeYAML(v)
	}
	w := &firstError{Writer: env.Out}
	defer func() { env.Out = w.Writer }()
	env.Out = w
	if env.rewrites() {
		env.Out = suggestionWriter{w, env}
	}
	text()
	return w.err
}

// PrintsText reports whether the output is for people, and not JSON or YAML.
func (env *Env) PrintsText() bool { return env.Output != "json" && env.Output != "yaml" }

// firstError is a writer that keeps its first error.
type firstError struct {
	io.Writer
	err error
}

func (w *firstError) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.err = cmp.Or(w.err, err)
	return n, err
}

// PrintNext writes one item of a stream: a JSON line, a YAML document, or the result of line.
func (env *Env) PrintNext(v any, line func() string) error {
	switch env.Output {
	case "json":
		return env.writeJSON(v, "")
	case "yaml":
		if _, err := fmt.Fprintln(env.Out, "---"); err != nil {
			return err
		}
		return env.writeYAML(v)
	}
	_, err := fmt.Fprintln(env.Out, env.Suggest(line()))
	return err
}

// Warn prints a warning to stderr, on one line. It skips an immediate repeat, as --watch would cause.
func (env *Env) Warn(format string, args ...any) {
	if text := quote.Text(fmt.Sprintf(format, args...)); text != env.lastWarning {
		env.lastWarning = text
		env.Stderr().Warning("bulkhead: warning: ", "%s", terminal.Message(text))
	}
}

func (env *Env) writeJSON(v any, indent string) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetIndent("", indent)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return err
	}
	_, err := env.Out.Write(quote.JSON(b.Bytes()))
	return err
}

// writeYAML falls back to JSON, which is valid YAML, if the YAML encoder would leave control characters unescaped.
func (env *Env) writeYAML(v any) error {
	b, err := yaml.Marshal(v)
	oneLine := strings.ReplaceAll(string(b), "\n", "")
	if err != nil || quote.Text(oneLine) != oneLine {
		return env.writeJSON(v, "  ")
	}
	_, err = env.Out.Write(b)
	return err
}

// Table is like [View.Table], and shows the display names of services.
func (env *Env) Table(header string, rows [][]string) {
	names := strings.Fields(header)
	shown := make([][]string, len(rows))
	for r, row := range rows {
		for i, cell := range row {
			if i < len(names) && slices.Contains(serviceColumns, names[i]) {
				cell = env.Show(cell)
			}
			shown[r] = append(shown[r], cell)
		}
	}
	v := View{Printer: terminal.Printer{W: env.Out, Color: env.Color}, wide: env.Output == "wide"}
	v.Table(header, shown)
}

// Age formats the time since t, such as 45s, 12m, 7h or 3d. It is empty for the zero time.
func Age(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	switch d := max(time.Since(t), 0); {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	default:
		return fmt.Sprintf("%dd", int(d.Hours()/24))
	}
}

// Clock formats the time of day in the local time zone.
func Clock(t time.Time) string { return t.Local().Format("15:04:05") }

// PortOf formats a protocol and port, such as TCP/80.
func PortOf(protocol string, port uint16) string { return fmt.Sprintf("%s/%d", protocol, port) }

// Plural formats a count with its noun: "1 policy", "3 policies".
var Plural = count.Of[int]

// PolicyName returns the name that commands accept for p.
func PolicyName(p api.Policy) string { return strings.TrimPrefix(p.Namespace+"/"+p.Name, "/") }
