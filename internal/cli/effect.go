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
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxEffectLines limits the effect of a user's own files, unless the output is wide.
const maxEffectLines = 20

// PrintEffect prints the beginning of an effect, which may be nil.
func (env *Env) PrintEffect(w io.Writer, e *api.Effect) {
	lines := env.EffectLines(e)
	if more := CountChanges(lines) - maxEffectLines; more > 1 && env.Output != "wide" {
		lines = Shorten(lines, maxEffectLines, fmt.Sprintf("… and %d more changes of permissions; -o wide lists them", more))
	}
	PrintEffectLines(env.Printer(w), "", lines)
}

// EffectLines is like the function [EffectLines], with display names. Brief output has a call once, not at both of its ends.
func (env *Env) EffectLines(e *api.Effect) []EffectLine {
	if e = env.ShowEffect(e); e != nil && env.Brief() {
		callOf := func(client, server string, c api.PermissionChange) string {
			return fmt.Sprintf("%q %q %q %q %v %q", client, server, c.Gains, c.Loses, c.Temporary, c.Except)
		}
		atClient := map[string]bool{}
		for _, c := range e.Changes {
			if c.Direction == policy.Egress.String() {
				atClient[callOf(c.Service, c.Peer, c)] = true
			}
		}
		e.Changes = slices.DeleteFunc(e.Changes, func(c api.PermissionChange) bool {
			return c.Direction == policy.Ingress.String() && atClient[callOf(c.Peer, c.Service, c)]
		})
	}
	return EffectLines(e)
}

// PrintUndo ends the output of a change with the command that reverts it. done means that it has achieved all that was asked.
func (env *Env) PrintUndo(undo string, done bool) {
	label := "To revert this change: "
	if done {
		label = "Done. " + label
	}
	env.Stdout().Verbatim(label, undo)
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

// effectLabels begin the lines of an effect.
var effectLabels = map[terminal.Tone]string{terminal.Gain: "Now allowed: ", terminal.Loss: "No longer allowed: "}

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
