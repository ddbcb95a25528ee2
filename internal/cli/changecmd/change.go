package changecmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// Change implements the steps that all commands that change policies share: preview, prompt, apply, report, and confirm
// if required.
type Change struct {
	Request  api.ApplyRequest
	DryRun   bool
	Yes      bool
	urgent   bool          // apply the change without a preview
	within   time.Duration // 0 if the change needs no confirmation
	wait     time.Duration // 0 means not to wait for other nodes
	mode     string        // that the command "mode" sets; empty for other commands
	members  []string      // the services of the application whose mode it sets
	removals bool          // also prompt before removing policies

	EffectShown bool // the caller has printed the change in permissions
}

// Flags adds the flags that all such commands have.
func (c *Change) Flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&c.DryRun, "dry-run", false, "preview the change without applying it")
	f.BoolVar(&c.Yes, "yes", false, "do not prompt for confirmation")
	f.DurationVar(&c.within, "confirm-within", 0, "roll back after this time (1s to 24h) unless confirmed")
	f.DurationVar(&c.wait, "wait", 0, "wait this long for the change to be active on all nodes, and list those that lack it (at most 10m)")
	f.Lookup("wait").NoOptDefVal = "30s"
	f.StringVarP(&c.Request.Message, "message", "m", "", "reason to record in the policy history and the audit log")
}

// Run performs the change for a command of another package.
func (c *Change) Run(cmd *cobra.Command, env *cli.Env) error { return (&app{env}).run(cmd, c) }

// Await waits after Run until the nodes of the services in an effect have confirmed their rules, unless a flag has made
// Run wait already.
func (c *Change) Await(ctx context.Context, env *cli.Env, effect *api.Effect) error {
	a := &app{env}
	if affected := a.affectedBy(ctx, api.Preview{Effect: effect}); affected != nil && c.within+c.wait == 0 {
		return a.awaitServices(ctx, affected)
	}
	return nil
}

// run performs the change.
func (a *app) run(cmd *cobra.Command, c *Change) error {
	if err := c.setDurations(cmd); err != nil {
		return err
	}
	var preview api.Preview
	var err error
	if !c.urgent {
		preview, err = a.Client().Preview(cmd.Context(), c.Request)
	}
	guarded := c.guarded()
	if err != nil && (c.DryRun || guarded) { // a failed preview must not block an urgent change
		return err
	}
	unintended := a.judge(c, preview)
	if c.DryRun {
		return a.Print(preview, func() { cli.PrintPreview(a.View(a.Out), preview) })
	}
	if !c.EffectShown && a.PrintsText() {
		cli.PrintEffect(a.View(a.Err), preview.Effect, cli.Made)
	}
	cli.PrintCaveats(a.View(a.Err), preview.Risks, preview.Incomplete)
	if guarded {
		a.warn(preview.Warnings)
	}
	asked, err := a.approve(c, preview, unintended, "this", func() { a.showDanger(preview) })
	if err != nil {
		return err
	}
	if fresh, text := cli.Denials(preview.Denies); guarded && !asked && text != "" {
		a.warnRows("denies", fresh)
		a.Stderr().Prose("nothing breaks now; %s", text)
	}

	result, err := a.Client().Apply(cmd.Context(), c.Request)
	if err != nil {
		return err
	}
	printed := preview.Warnings
	if !guarded { // print the warnings that the result does not include
		printed = slices.DeleteFunc(printed, func(w string) bool { return slices.Contains(result.Warnings, w) })
		a.warnRows("breaks", preview.Breaks)
		a.warn(printed)
	}
	return a.finish(cmd, result, printed)
}

// setDurations validates --confirm-within and --wait, and copies them to the request.
func (c *Change) setDurations(cmd *cobra.Command) error {
	if c.within != 0 && (c.within < time.Second || c.within > 24*time.Hour) {
		return cli.Usage(cmd, "--confirm-within %v: want 1s to 24h", c.within)
	}
	if c.wait < 0 || c.wait > 10*time.Minute {
		return cli.Usage(cmd, "--wait %v: want at most 10m", c.wait)
	}
	if c.wait > 0 {
		c.Request.Wait = c.wait.String()
	}
	if c.within > 0 {
		c.Request.ConfirmWithin = c.within.String()
	}
	return nil
}

// finish reports an applied change, without the warnings that were already printed. It then prompts for confirmation if
// that is required, and checks that the change is active.
func (a *app) finish(cmd *cobra.Command, r api.ApplyResult, printed []string) error {
	r.Undo = a.Suggest(r.Undo)
	err := a.Print(r, func() {
		r.Warnings = slices.DeleteFunc(r.Warnings, func(w string) bool { return slices.Contains(printed, w) })
		a.printApplied(r)
		a.PrintActive(r)
		a.printUndo(r)
	})
	if err != nil {
		return err
	}
	if r.Pending != nil {
		if err := a.promptToKeep(cmd, r); err != nil {
			return err
		}
	}
	if err := cli.CheckActive(r); err != nil {
		return err
	}
	return a.reportFailedWorkloads(cmd.Context())
}

func (a *app) warn(warnings []string) {
	for _, w := range warnings {
		a.Stderr().Warning("warning  ", "%s", terminal.Message(w))
	}
}

// warnRows lists denied edges on stderr, so that the output of -o json stays valid.
func (a *app) warnRows(verb string, rows []api.PreviewRow) {
	out, color := a.Out, a.Color
	defer func() { a.Out, a.Color = out, color }()
	a.Out, a.Color = a.Err, color && cli.IsTerminal(a.Err)
	cli.PrintRows(a.View(a.Out), verb, rows)
}

func (a *app) printChanged(r api.ApplyResult) {
	if a.Brief() { // the effect has been printed
		r = api.ApplyResult{Warnings: r.Warnings}
	}
	for _, part := range []struct {
		word  string
		names []string
	}{{"created", r.Created}, {"changed", r.Changed}, {"unchanged", r.Unchanged}, {"removed", r.Removed}} {
		for _, name := range part.names {
			fmt.Fprintf(a.Out, "%-9s  %s\n", part.word, name)
		}
	}
	for _, m := range cli.ShownModes(r.Modes, r.DisplayModes) {
		fmt.Fprintf(a.Out, "mode       %s\n", m)
	}
	for _, w := range r.Warnings {
		a.Stdout().Warning("warning    ", "%s", terminal.Message(w))
	}
}

// printWritten lists the files that edits have changed, and the command of [cli.Env.Deletion] unless that is empty.
func (a *app) printWritten(files []string, deletion string) {
	folder.PrintWritten(a.Out, files)
	if deletion != "" {
		fmt.Fprintf(a.Out, "note   a removed policy stays active unless your tool prunes it; after applying the files, run: %s\n", deletion)
	}
}

func (a *app) printApplied(r api.ApplyResult) {
	a.printChanged(r)
	if a.Brief() {
		return
	}
	if r.Kubernetes {
		if len(r.Created)+len(r.Changed)+len(r.Unchanged)+len(r.Removed)+len(r.Modes) == 0 {
			fmt.Fprintln(a.Out, "nothing to change")
		}
		return
	}
	pod := a.Words().Pod()
	fmt.Fprintf(a.Out, "change %d has reached %s\n", r.Generation, cli.Plural(r.Workloads, pod, pod+"s"))
}
