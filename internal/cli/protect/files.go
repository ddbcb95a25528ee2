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
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// writeAll writes some steps, and records the files in an outcome, also if it fails midway.
func (r *run) writeAll(ctx context.Context, steps []*rollout.Step, outcome *Outcome) (err error) {
	var log strings.Builder
	for _, step := range steps {
		if err = r.write(ctx, &log, step); err != nil {
			break
		}
		outcome.State = rollout.Written
	}
	for line := range strings.Lines(log.String()) {
		outcome.Files = append(outcome.Files, strings.TrimSuffix(line, "\n"))
	}
	return err
}

// write puts a step into the files of the output directory, and changes nothing else. out gets a line for each file.
func (r *run) write(ctx context.Context, out io.Writer, step *rollout.Step) error {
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
	note := r.activation(ctx, c, commands, step.Delete)
	r.activations = append(r.activations, note.Text)
	r.Report.Notef("%s", note)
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
			commands = append(commands, r.Facts.Shown(command.Mode(service, cmp.Or(mode, api.ModeDefault))))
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
func (r *run) activation(ctx context.Context, c rollout.Change, modes []string, deletion string) rollout.Sentence {
	apply, controller := r.env.Application(ctx, r.Opts.Out)
	if controller != "" && len(c.Docs) > 0 {
		return r.commitTo(controller, c, modes, deletion)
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
		return rollout.Sayf("the cluster is unchanged until you commit the files, or run: %s", r.applying(apply))
	case len(modes) > 0 && len(c.Docs) == 0:
		commands = modes
	case c.Mode == policy.Enforce.String():
		commands = append([]string{apply}, modes...)
	default: // the present mode may be enforce, which would enforce the new policies at once
		commands = append(modes, apply)
	}
	return rollout.Sayf("nothing is changed until you run: %s", r.applying(commands...))
}

// commitTo is the result of activation for a folder that a controller applies.
func (r *run) commitTo(controller string, c rollout.Change, modes []string, deletion string) rollout.Sentence {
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
		format, args = format+"; before that, run: %s", append(args, r.applying(before...))
	}
	if len(after) > 0 {
		format, args = format+"; once they are applied, run: %s", append(args, r.applying(after...))
	}
	return rollout.Sayf(format, args...)
}

// applying returns one line of commands that put a written step into effect.
func (r *run) applying(commands ...string) rollout.Suggestion {
	a := r.Again(r.Command()).Advice // they do what this run would have done without files
	a.Command = strings.Join(commands, " && ")
	return rollout.Suggestion{Advice: a}
}
