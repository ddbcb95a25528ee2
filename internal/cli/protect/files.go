package protect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// write puts a step into the files of the output directory, and changes nothing else.
func (r *run) write(ctx context.Context, step *rollout.Step) error {
	out := r.out().W
	dir := r.Opts.Out
	c := step.Change
	if err := writeDocuments(out, dir, c.Docs); err != nil {
		return err
	}
	commands, err := r.ownModes(out, c)
	if err != nil {
		return err
	}
	step.State = rollout.Written
	step.Delete = r.env.Deletion(ctx, c.Request().Edits)
	r.Report.Notef("%s", r.activation(ctx, c, commands, step.Delete))
	return nil
}

// writeDocuments makes the edits, and merges generated policies into their files. The edits come first, because a conflict
// of theirs must leave no part of the step.
func writeDocuments(out io.Writer, dir string, docs []rollout.Document) error {
	if edits := (rollout.Change{Docs: docs}).Request().Edits; len(edits) > 0 {
		paths, err := folder.Write(dir, edits)
		if err != nil {
			return err
		}
		folder.PrintWritten(out, paths)
	}

	names, err := folder.NewFileNames(dir)
	for _, d := range docs {
		if d.Edit == nil && err == nil {
			base := d.Key.Namespace + "_" + d.Key.Name + ".yaml"
			err = folder.WriteGenerated(out, names.Path(d.Key), base, &d.Key, []byte(d.Text))
		}
	}
	return err
}

// openFolder compares the output directory with the active policies. It reads which policies it has, and the answers in
// them, which may not be applied yet.
func (r *run) openFolder(ctx context.Context) (err error) {
	if r.staleFolder, err = r.env.CheckFolder(ctx, r.Opts.Out, !r.flags.Yes && !r.flags.DryRun); err != nil {
		return err
	}
	if r.Owners, err = newOwners(r.env, r.Opts.Out); err != nil || r.Opts.Out == "" {
		return err
	}
	names, err := folder.NewFileNames(r.Opts.Out)
	if err == nil {
		r.Written = proposal.Recorded(names.Policies...)
	}
	return err
}

// ownModes deals with the modes that outrank those in the written policies. It edits those in the Namespace file of an
// earlier release, and returns the commands for the others.
func (r *run) ownModes(out io.Writer, c rollout.Change) (commands []string, err error) {
	var paths []string
	for _, service := range c.Services {
		// Once the policy carries enforce, the mode of the service is removed, so that a revert takes effect.
		mode := c.Mode
		m := r.Facts.ModeOf(service)
		isOwn := m.Source == api.ModeFromAnnotation || m.Source == api.ModeFromService
		if isOwn && mode == policy.Enforce.String() && !r.Facts.ModeOf("*").ByCommand {
			mode = ""
		}

		namespace, name := rollout.Split(service)
		path, err := folder.MoveMode(r.Opts.Out, identity.Service{Namespace: namespace, Name: name}, mode)
		if err != nil {
			return nil, err
		}
		if path != "" {
			paths = append(paths, path)
		}
		if path == "" || m.ByCommand {
			commands = append(commands, command.Mode(r.env.Show(service), cmp.Or(mode, api.ModeDefault)).String())
		}
	}
	if c.Namespace != "" {
		commands = append(commands, command.NamespaceMode(c.Namespace, c.Mode).String())
	}

	for _, path := range slices.Compact(paths) {
		fmt.Fprintf(out, "wrote  %s\n", quote.Text(path))
	}
	return commands, nil
}

// activation describes how a written step takes effect, with the commands for the modes that its files cannot set.
// deletion is the command of [cli.Env.Deletion].
func (r *run) activation(ctx context.Context, c rollout.Change, modes []string, deletion string) terminal.Text {
	apply, controller := r.env.Application(ctx, r.Opts.Out)
	if controller != "" && len(c.Docs) > 0 {
		return commitTo(controller, c, modes, deletion)
	}
	onlyDeletes := !slices.ContainsFunc(c.Docs, func(d rollout.Document) bool { return !d.Deletes() })
	if deletion != "" && onlyDeletes {
		apply = deletion // the folder may be empty now, and then cannot be applied
	} else if deletion != "" {
		apply += " && " + deletion
	}

	var commands []string
	switch {
	case len(modes) == 0 && r.Opts.Kubernetes:
		return terminal.Textf("the cluster is unchanged until you commit the files, or run: %s", terminal.Verbatim(apply))
	case len(modes) > 0 && len(c.Docs) == 0:
		commands = modes
	case c.Mode == policy.Enforce.String():
		commands = append([]string{apply}, modes...)
	default: // the present mode may be enforce, which would enforce the new policies at once
		commands = append(modes, apply)
	}
	return terminal.Textf("nothing is changed until you run: %s", terminal.Verbatim(strings.Join(commands, " && ")))
}

// commitTo is the result of activation for a folder that a controller applies.
func commitTo(controller string, c rollout.Change, modes []string, deletion string) terminal.Text {
	var before, after []string
	if c.Mode == policy.Enforce.String() {
		after = modes
	} else { // see activation
		before = modes
	}
	if deletion != "" {
		after = slices.Concat([]string{deletion}, after)
	}

	format, args := "the cluster is unchanged until you commit the files for %s", []any{quote.Text(controller)}
	if len(before) > 0 {
		format, args = format+"; before that, run: %s", append(args, terminal.Verbatim(strings.Join(before, " && ")))
	}
	if len(after) > 0 {
		format, args = format+"; once they are applied, run: %s", append(args, terminal.Verbatim(strings.Join(after, " && ")))
	}
	return terminal.Textf(format, args...)
}
