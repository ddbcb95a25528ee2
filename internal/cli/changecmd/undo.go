package changecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

func (a *app) undo() *cobra.Command {
	c := Change{Request: api.ApplyRequest{Do: api.DoUndo}}
	var out string
	cmd := &cobra.Command{
		Use:   "undo [NUMBER]",
		Short: "Revert one change, and keep the later ones",
		Long: `Revert the policies, modes and review decisions of one change. Later changes stay, even those of the same
policy. If a later change conflicts, the command names it and changes nothing.

NUMBER is the one that the change printed, or one from "bulkhead policy history". Without it, the command reverts the
latest change that is not undone yet, so repeating it goes further back. It skips automatic changes. In Kubernetes, it
also skips those of other users and of other tools. On a host, --namespace skips the changes of other projects,
and refuses one that reaches beyond its own.

On a terminal, the command asks before it breaks an observed connection or ends the isolation of a service.
It exits with 3 if the node of an affected service does not confirm the change.`,
		Example: "  bulkhead undo\n  bulkhead undo 12 --dry-run",
		Args:    cli.ArgCount("at most one: NUMBER", 0, 1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) == 1 {
				if n, err := strconv.ParseUint(args[0], 10, 64); err != nil || n == 0 && !command.IsShortChange(args[0]) {
					return cli.Usage(cmd, "change %q: want the number that the change printed, "+
						"or one from bulkhead policy history", args[0])
				}
				if c.Request.Change, err = a.generation(cmd, args[0]); err != nil {
					return err
				}
			} else if err := a.checkLatestChange(cmd.Context(), "undo"); err != nil {
				return err
			}
			return a.runUndo(cmd, &c, out)
		},
	}
	c.Flags(cmd)
	a.OutFlag(cmd, &out, "revert the change in the policy files of this directory, not in the active policies")
	return a.Everyday(a.Refusable(cmd), "also list the changed policies, and the rules behind the affected calls")
}

func (a *app) runUndo(cmd *cobra.Command, c *Change, out string) error {
	if err := c.setDurations(cmd); err != nil {
		return err
	}
	if out != "" && c.within+c.wait > 0 {
		return cli.Usage(cmd, "--out changes only files; omit --confirm-within and --wait")
	}

	preview, err := a.previewUndo(cmd.Context(), c.Request)
	if err != nil {
		return err
	}
	if preview.Reversal == nil {
		return errors.New("the daemon is too old to undo a single change; upgrade it, or use: bulkhead policy rollback")
	}
	if err := a.CheckWithinNamespace(preview, "change "+command.ChangeName(preview.Reversal.Change.Number)); err != nil {
		return err
	}
	if out != "" {
		if err := a.checkUnapplied(cmd.Context(), preview.Reversal, out, c.Request.Change != 0); err != nil {
			return err
		}
	}
	previewed, unintended := a.judge(c, preview)
	switch {
	case c.DryRun:
		return cli.Render(a.Env, previewed, PrintReversal)
	case out != "":
		return a.writeReversal(cmd.Context(), previewed, out)
	}

	// The change that was previewed is the one to revert, even if another has been made since.
	c.Request.Change = preview.Reversal.Change.Number
	question := c.question(a.Env, preview, unintended, "this")
	switch {
	case question != "":
		err = ask(a.Env, previewed, PrintReversal, question)
	case !a.PrintsText(): // scripts log the warnings
		warnings := api.Preview{Warnings: preview.Warnings, Risks: preview.Risks, Incomplete: preview.Incomplete}
		err = a.review(Review{Preview: Previewed{warnings, previewed.SideEffects}}, "")
	}
	if err != nil {
		return err
	}

	affected := a.affectedBy(cmd.Context(), preview)
	result, err := a.Client().Apply(cmd.Context(), c.Request)
	if err != nil {
		return err
	}
	applied := a.applied(result, Review{previewed, question != ""})

	// --wait reports the nodes itself, and a prompt for confirmation must not be delayed.
	if affected != nil && c.within+c.wait == 0 {
		err = a.awaitServices(cmd.Context(), affected)
		applied.Done = applied.Done && err == nil
	}
	a.markUnconfirmed(cmd.Context(), applied.Preview.Effect, 0)
	if err := cmp.Or(cli.Render(a.Env, applied, PrintUndone), err); err != nil {
		return err
	}
	return a.finish(cmd, applied)
}

// previewUndo previews an undo. On a host, --namespace selects the latest change of that project.
func (a *app) previewUndo(ctx context.Context, r api.ApplyRequest) (api.Preview, error) {
	if a.Kube != nil || a.NamespaceFlag() == "" || r.Change != 0 {
		return a.Client().Preview(ctx, r)
	}
	if err := a.CheckProject(ctx); err != nil {
		return api.Preview{}, err
	}

	scoped := r
	scoped.Scope = a.NamespaceFlag()
	p, err := a.Client().Preview(ctx, scoped)
	if api.HasCode(err, api.BadRequest) { // daemons before v0.7.0 know only the latest change
		return a.Client().Preview(ctx, r)
	}
	return p, err
}

// affectedBy returns a test for the services whose permissions or mode a previewed change alters, or nil if there are
// none. Call it before the change is applied.
func (a *app) affectedBy(ctx context.Context, p api.Preview) func(api.ServiceMode) bool {
	effect := cmp.Or(p.Effect, &api.Effect{})
	if len(effect.Changes)+len(p.Modes) == 0 {
		return nil
	}
	modes := map[string]string{}
	if len(p.Modes) > 0 {
		rows, _ := a.RawClient().Modes(ctx) // an undo must work without them
		for _, m := range rows {
			modes[m.Service] = m.Mode
		}
	}

	return func(m api.ServiceMode) bool {
		before, known := modes[m.Service]
		names := func(c api.PermissionChange) bool { return c.Service == m.Service || c.Subject == m.Service }
		return effect.Truncated || (known && before != m.Mode) || slices.ContainsFunc(effect.Changes, names)
	}
}

// checkUnapplied reports the edits of a folder that are not applied, and so are in no change that undo could revert. The
// latest change is then not the user's latest, so its number is required.
func (a *app) checkUnapplied(ctx context.Context, r *api.Reversal, dir string, isNamed bool) error {
	keys, err := a.UnappliedEdits(ctx, dir)
	if err != nil {
		return err
	}
	reverted := folder.Reverted(dir, r.Edits)
	var names []string
	for _, key := range keys {
		if !reverted[key] {
			names = append(names, cli.ShownPolicy(a.Platform(), key.String()))
		}
	}

	const maxNamed = 5
	text := fmt.Sprintf("%s has edits that are not applied, and that undo does not revert: %s", dir, count.List(names, maxNamed))
	switch {
	case len(names) == 0:
	case isNamed:
		a.Warn("%s", text)
	default:
		return cli.Refused("%s; nothing was written; discard them with Git, or to revert the latest applied change, run: %s",
			text, advice.Advice{Command: command.Undo(r.Change.Number).Out(dir).String(), Purpose: advice.Undo, Change: r.Change.Number})
	}
	return nil
}

// writeReversal reverts a change in the files of a folder.
func (a *app) writeReversal(ctx context.Context, p Previewed, dir string) error {
	if g := p.Reversal.Change; g.Modes > 0 || len(p.Reversal.Edits) == 0 {
		return cli.Refused("policy files cannot revert change %s, which set modes or left no edit of a policy; "+
			"nothing was written; omit --out", command.ChangeName(g.Number))
	}
	written, err := folder.Write(dir, p.Reversal.Edits)
	if err == nil {
		err = a.FinishFolder(dir)
	}
	if err != nil {
		return err
	}

	deletion := a.Deletion(ctx, p.Reversal.Edits)
	return cli.Render(a.Env, RevertedFiles{p, written, removedFiles(written), deletion, deletionAdvice(deletion)}, PrintRevertedFiles)
}
