package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// OutFlag adds the flag --out for a folder of policies. The command then has the folder to itself from its first read to
// its last write, so that concurrent commands lose no edit. Call it after setting cmd.RunE.
func (env *Env) OutFlag(cmd *cobra.Command, dir *string, usage string) {
	cmd.Flags().StringVar(dir, "out", "", usage)
	Must(cmd.MarkFlagDirname("out"))

	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if dryRun, _ := cmd.Flags().GetBool("dry-run"); dryRun || *dir == "" {
			return run(cmd, args)
		}
		return env.exclusively(cmd.Context(), *dir, func() error {
			before := folder.NewSnapshot(*dir)
			err := run(cmd, args)
			if env.Kube != nil || env.WritesForKubernetes {
				err = cmp.Or(before.OrderNewFiles(), err)
			}
			env.noteRemovals(cmd.Context(), before)
			return err
		})
	}
}

// noteRemovals keeps [Env.CheckFolder] from taking what a command has removed from the files for a live edit.
func (env *Env) noteRemovals(ctx context.Context, before folder.Snapshot) {
	namespace := ""
	if env.Kube != nil {
		namespace = env.defaultNamespace()
	}
	active := func() ([]api.Policy, error) { return env.RawClient().Policies(ctx) }
	if err := before.NoteRemovals(namespace, active, time.Now()); err != nil {
		env.Warn("until the files are applied, the rules that they have lost will count as live edits: %v", err)
	}
}

func (env *Env) exclusively(ctx context.Context, dir string, run func() error) error {
	waiting := func() { fmt.Fprintf(env.Err, "waiting for another command that writes to %s\n", quote.Text(dir)) }
	return folder.Exclusively(ctx, dir, waiting, func() error { return env.keepBaselines(dir, run) })
}

// EditFiles runs a command that edits the given files and folders, with the same locks as [Env.OutFlag].
func (env *Env) EditFiles(ctx context.Context, paths []string, run func() error) error {
	var dirs []string
	for _, path := range paths {
		absolute, _ := filepath.Abs(path)
		dir, _ := filepath.EvalSymlinks(absolute)
		if info, err := os.Stat(dir); err != nil { // the command reports that, or reads standard input
			continue
		} else if !info.IsDir() {
			dir = filepath.Dir(dir)
		}
		dirs = append(dirs, dir)
	}

	// All commands take the locks in the same order, so they cannot deadlock.
	for _, dir := range ordered.Union(dirs) {
		inner := run
		run = func() error { return env.exclusively(ctx, dir, inner) }
	}
	return run()
}

// FinishFolder warns of what would go wrong if a folder of policies were committed. Every command that writes such a
// folder calls it once, after writing. It does nothing if dir is empty.
func (env *Env) FinishFolder(dir string) error {
	if dir == "" {
		return nil
	}
	notes, err := folder.Finish(dir)
	for _, note := range notes {
		env.Warn("%s", note)
	}
	return err
}

// CheckFolder lists the live changes that a folder lacks, and reports whether applying it would revert some. It offers to
// take them over. Only the user knows whether a file is behind or ahead, so --yes does not accept that offer.
// Commands call it before they write. It does nothing if dir is empty.
func (env *Env) CheckFolder(ctx context.Context, dir string, mayAsk bool) (stale bool, err error) {
	missing, err := env.compareFolder(ctx, dir, false)
	if err != nil || missing.isEmpty() {
		return false, err
	}
	if mayAsk && env.Confirm("this adds them to the files") == nil {
		return false, env.addToFolder(dir, missing)
	}
	remedy := command.Protect().In(env.Namespace()).Out(dir).Flag("--take-over")
	env.Warn("%s", env.Suggest("unless you removed them on purpose, run: "+remedy.String()))
	return len(missing.added)+len(missing.removed) > 0, nil
}

// TakeOver accepts the offer of [Env.CheckFolder], or with dryRun only lists the changes.
func (env *Env) TakeOver(ctx context.Context, dir string, dryRun bool) error {
	switch missing, err := env.compareFolder(ctx, dir, true); {
	case err != nil:
		return err
	case missing.isEmpty():
		fmt.Fprintf(env.Err, "%s lacks no live change\n", quote.Text(dir))
	case !dryRun:
		return env.addToFolder(dir, missing)
	}
	return nil
}

// liveChanges are the edits that give a folder what only the active policies have.
type liveChanges struct {
	added    []api.PolicyText // parts that the folder's policies have gained
	removed  []api.PolicyText // rules that they have lost
	separate []api.PolicyText // new policies, which applying the folder leaves alone
	beside   []api.PolicyText // the edits of policies that have their manifests elsewhere, as separate policies
}

func (c liveChanges) edits() []api.PolicyText {
	return slices.Concat(c.added, c.removed, c.separate, c.beside)
}

func (c liveChanges) isEmpty() bool { return len(c.edits()) == 0 }

// compareFolder finds and prints the live changes that a folder lacks. Manifests elsewhere may have their edits already, so
// those count only on request, or together with others that may be the other end of the same call.
func (env *Env) compareFolder(ctx context.Context, dir string, requested bool) (c liveChanges, err error) {
	read, err := env.Folder(dir)
	if err != nil || read == nil {
		return c, err
	}
	if env.Backend != nil && len(read.Files) > 0 {
		env.Backend.AllowOtherNamespaces()
	}
	active, err := env.RawClient().Policies(ctx)
	if err != nil && len(read.Files) == 0 { // the command may not need a daemon
		return c, nil
	} else if err != nil {
		return c, err
	}

	if c.added, err = folder.Lacking(dir, read, active, time.Now()); err != nil {
		return c, err
	}
	if c.removed, err = env.liveDenials(ctx, read, active); err != nil {
		return c, err
	}
	if c.separate, err = env.livePolicies(ctx, dir, read, active, env.belongsInFolder); err != nil {
		return c, err
	}

	if edits := slices.Concat(c.added, c.removed); len(edits) > 0 {
		// A rule may only have moved or been rewritten. If the effect cannot be computed, the difference is reported.
		p, err := env.RawClient().Preview(ctx, api.ApplyRequest{Files: read.Files})
		if err == nil && p.Effect != nil && len(p.Effect.Changes)+len(p.Modes) == 0 {
			c.added, c.removed = nil, nil
		} else {
			env.Warn("%s lacks these parts of the active policies, so applying it would revert them:", dir)
			env.printEdits(edits)
			PrintEffect(env.View(env.Err), p.Effect, Proposed)
		}
	}
	if len(c.separate) > 0 {
		env.Warn("%s lacks these policies, which live commands have added:", dir)
		env.printEdits(c.separate)
	}

	if requested || !c.isEmpty() {
		if c.beside, err = env.editsBeside(ctx, dir, read, active); err != nil {
			return c, err
		}
	}
	if len(c.beside) > 0 {
		env.Warn("these policies keep the live commands on policies that are not in %s; "+
			"once they are active, apply the manifests of those again, so that a revert takes effect:", dir)
		env.printEdits(c.beside)
	}
	return c, nil
}

func (env *Env) addToFolder(dir string, c liveChanges) error {
	paths, err := folder.Write(dir, c.edits())
	for _, path := range paths {
		fmt.Fprintf(env.Err, "wrote  %s\n", quote.Text(path))
	}
	return err
}

// UnappliedEdits returns the policies of a folder, within the namespace of the command, whose edits are not active yet.
func (env *Env) UnappliedEdits(ctx context.Context, dir string) ([]policy.Key, error) {
	read, err := env.Folder(dir)
	if err != nil {
		return nil, err
	}
	active, err := env.RawClient().Policies(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := folder.Unapplied(dir, read, active, time.Now())
	if scope := env.Namespace(); env.Kube != nil && scope != "" {
		keys = slices.DeleteFunc(keys, func(key policy.Key) bool { return key.Namespace != scope })
	}
	return keys, err
}

// MayAdopt reports whether a folder may take over an active policy that it lacks. That is so for one that only sets the
// mode of a service, unless it has another owner. Reverting a commit leaves such policies behind.
func (env *Env) MayAdopt(ctx context.Context, key policy.Key) bool {
	if !folder.MayBeCarrier(key) {
		return false
	}
	if env.Backend != nil {
		return !env.Backend.IsManaged(ctx, api.PolicyName(key))
	}
	active, _ := env.RawClient().Policies(ctx) // without them, the folder gets a policy of its own
	return slices.ContainsFunc(active, func(p api.Policy) bool {
		return p.Source == state.SourceAPI && key == policy.Key{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name}
	})
}
