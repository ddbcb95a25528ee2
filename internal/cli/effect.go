package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// maxEffectLines limits the effect of a user's own files, unless the output is wide.
const maxEffectLines = 20

// PrintEffect prints the beginning of an effect, which may be nil.
func (env *Env) PrintEffect(w io.Writer, e *api.Effect) {
	lines := EffectLines(env.ShowEffect(e))
	if more := CountChanges(lines) - maxEffectLines; more > 1 && env.Output != "wide" {
		lines = Shorten(lines, maxEffectLines, fmt.Sprintf("… and %d more changes of permissions; -o wide lists them", more))
	}
	PrintEffectLines(env.Printer(w), "", lines)
}

// EffectLine describes the permissions that one end gains or loses.
type EffectLine struct {
	Tone terminal.Tone // Gain, Loss, or none for a remark on the list
	Text string
}

// CountChanges returns the number of lines that are gains or losses. They precede the remarks.
func CountChanges(lines []EffectLine) int {
	if i := slices.IndexFunc(lines, func(l EffectLine) bool { return effectLabels[l.Tone] == "" }); i >= 0 {
		return i
	}
	return len(lines)
}

// Shorten replaces all gains and losses but the first n by a remark. It keeps the other remarks.
func Shorten(lines []EffectLine, n int, remark string) []EffectLine {
	return slices.Concat(lines[:n], []EffectLine{{Text: remark}}, lines[CountChanges(lines):])
}

// effectLabels begin the lines of an effect. Scripts match on them.
var effectLabels = map[terminal.Tone]string{terminal.Gain: "gains  ", terminal.Loss: "loses  "}

func (l EffectLine) String() string { return effectLabels[l.Tone] + l.Text }

// PrintEffectLines prints each line after an indentation.
func PrintEffectLines(p terminal.Printer, indent string, lines []EffectLine) {
	for _, l := range lines {
		p.Toned(l.Tone, indent+effectLabels[l.Tone], "%s", l.Text)
	}
}

// Folder reads the directory of --out for a patch. It returns nil if dir is empty.
func (env *Env) Folder(dir string) (*api.Folder, error) {
	if dir == "" {
		return nil, nil
	}
	files, err := folder.Read(dir)
	folder := &api.Folder{Files: files}
	if env.Kube != nil {
		folder.Namespace = env.defaultNamespace()
	}
	return folder, err
}

// Patch returns the edits for an intent. Its texts are not escaped for a terminal.
func (env *Env) Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	if env.Backend != nil {
		env.Backend.AllowOtherNamespaces() // a call needs a rule at both of its ends
	}
	p, err := env.RawClient().Patch(ctx, r)
	if api.HasCode(err, api.NotFound) {
		// An empty intent names nothing that could be missing.
		if _, probe := env.RawClient().Patch(ctx, api.PatchRequest{}); api.HasCode(probe, api.NotFound) {
			err = errors.New("the daemon is older than v0.6.0 and cannot write this change; upgrade it, or use its own version of this program")
		}
	}
	return p, err
}
