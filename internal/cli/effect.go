package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// Tense states whether the change that a printer describes has been made.
type Tense bool

// The tenses.
const (
	Proposed Tense = false // in a preview, before a prompt, or for files that are not applied
	Made     Tense = true
)

// effectLabels begin the lines of an effect.
var effectLabels = map[Tense]map[terminal.Tone]string{
	Proposed: {terminal.Gain: "Would allow: ", terminal.Loss: "Would no longer allow: "},
	Made:     {terminal.Gain: "Now allowed: ", terminal.Loss: "No longer allowed: "},
}

// caveatLabels replace them if the calls may not follow the permission. A proposed loss has none, because a preview lists the
// calls that it would block.
var caveatLabels = map[Tense]map[terminal.Tone]string{
	Proposed: {terminal.Gain: "Would allow at one end: "},
	Made:     {terminal.Gain: "Allowed at one end: ", terminal.Loss: "Denied by policy: "},
}

// EffectLine describes the permissions that one end gains or loses.
type EffectLine struct {
	Tone   terminal.Tone // Gain, Loss, or none for a remark on the list
	Text   string
	Detail bool // another line has the same calls, at their client

	Caveat string // why the calls may not follow the permission: NotBlocked or DeniedByPeer of an [api.PermissionChange]
}

// maxEffectLines is the number of gains and losses beyond which [PrintEffect] prints them as details.
const maxEffectLines = 20

// PrintEffect prints an effect, which may be nil. The end of a long one is a detail.
func PrintEffect(v View, e *api.Effect, t Tense) {
	lines := EffectLines(v.Platform, e)
	changes := 0
	for i, l := range lines {
		if l.Tone != "" && !l.Detail {
			changes++
			lines[i].Detail = changes > maxEffectLines
		}
	}
	PrintEffectLines(v, lines, t)
	v.Omitted("", changes-maxEffectLines)
}

// PrintEffectLines prints lines of [EffectLines], however many there are.
func PrintEffectLines(v View, lines []EffectLine, t Tense) {
	for _, l := range lines {
		if label := caveatLabels[t][l.Tone]; label != "" && l.Caveat != "" {
			v.DetailIf(l.Detail).Toned(terminal.Warning, label, "%s; %s", l.Text, v.Invoked(l.Caveat))
		} else {
			v.DetailIf(l.Detail).Toned(l.Tone, effectLabels[t][l.Tone], "%s", l.Text)
		}
	}
}

// UndoAdvice returns the command that reverts an applied change, if there is one. It has the short form of the number.
func (env *Env) UndoAdvice(r api.ApplyResult) []advice.Advice {
	if r.Undo == "" {
		return nil
	}
	flags, hasNumber := strings.CutPrefix(r.Undo, command.UndoByNumber(r.Change).String())
	if hasNumber {
		r.Undo = command.Undo(r.Change).String() + flags
	}
	return []advice.Advice{{Command: env.Platform().Invoked(r.Undo), Purpose: advice.Undo, Change: r.Change}}
}

// PrintUndo ends the output of a change with the command that reverts it. done means that it has achieved all that was asked.
func PrintUndo(v View, undo string, done bool) {
	label := "To revert this change: "
	if done {
		label = "Done. " + label
	}
	v.Verbatim(label, undo)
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
