package changecmd

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// mayBreakUnseen completes the prompt for an incomplete preview.
const mayBreakUnseen = "may break connections that the incomplete preview does not show"

// Change implements the steps that all commands that change policies share: preview, prompt, apply, report, and confirm
// if required.
type Change struct {
	Request  api.ApplyRequest
	DryRun   bool
	Yes      bool
	urgent   bool          // no preview
	within   time.Duration // 0 if the change needs no confirmation
	wait     time.Duration // 0 means not to wait for other nodes
	removals bool          // also prompt before removing policies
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
	if err != nil && (c.DryRun || !c.Yes) { // with --yes, a failed preview must not block an urgent change
		return err
	}
	if c.DryRun {
		return a.Print(preview, func() { a.PrintPreview(preview) })
	}
	cli.PrintCaveats(a.Err, preview.Risks, preview.Incomplete)
	if !c.Yes {
		a.warn(preview.Warnings)
		if err := a.confirmHarm(preview, c.removals); err != nil {
			return err
		}
		c.Request.Token = preview.Token
	}
	result, err := a.Client().Apply(cmd.Context(), c.Request)
	if err != nil {
		return err
	}
	printed := preview.Warnings
	if c.Yes { // there was no prompt, so print the warnings that the result does not include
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
	err := a.Print(r, func() {
		r.Warnings = slices.DeleteFunc(r.Warnings, func(w string) bool { return slices.Contains(printed, w) })
		a.printApplied(r)
		a.PrintActive(r)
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
		fmt.Fprintf(a.Err, "warning  %s\n", w)
	}
}

// confirmHarm prompts if a change cuts observed traffic, relaxes enforcement, or, if removals is set, removes policies.
// For relaxed enforcement, scripts get only a warning, because older scripts do not expect that prompt.
func (a *app) confirmHarm(p api.Preview, removals bool) error {
	if !a.Interactive {
		p.Opened = nil
	}
	blind := p.Enforced && len(p.Incomplete) > 0
	removes := removals && len(p.Removed) > 0
	harmful := len(p.Breaks)+len(p.Opened) > 0 || blind || removes
	if !harmful {
		if fresh, text := cli.Denials(p.Denies); text != "" {
			a.warnRows("denies", fresh)
			fmt.Fprintf(a.Err, "nothing breaks now; %s\n", text)
		}
		return nil
	}
	for _, name := range p.Removed {
		fmt.Fprintf(a.Err, "would remove  %s\n", name)
	}
	for _, m := range p.Modes {
		fmt.Fprintf(a.Err, "would set     %s\n", m)
	}
	a.warnRows("breaks", p.Breaks)
	var effects []string
	if n := len(p.Breaks); n > 0 {
		effects = append(effects, "breaks "+cli.Plural(n, "seen edge", "seen edges"))
	}
	if n := len(p.Removed); n > 0 {
		effects = append(effects, "removes "+cli.Plural(n, "policy", "policies"))
	} else if len(p.Opened) > 0 {
		effects = append(effects, "opens "+count.List(p.Opened, 3))
	}
	if blind {
		effects = append(effects, mayBreakUnseen)
	}
	return a.Confirm("this " + strings.Join(effects, " and "))
}

// promptToKeep asks whether to keep a change that awaits confirmation. Without a terminal, it prints the command that
// confirms it. If no answer arrives, the change is rolled back.
func (a *app) promptToKeep(cmd *cobra.Command, r api.ApplyResult) error {
	p := *r.Pending
	where := ": bulkhead policy confirm"
	if r.Kubernetes { // in Kubernetes, this process performs the rollback
		where = " here"
	}
	left := time.Duration(p.Seconds * float64(time.Second)).Round(time.Second)
	fmt.Fprintf(a.Err, "generation %d will be rolled back in %v unless it is confirmed%s\n", p.Generation, left, where)
	if !a.Interactive || a.Output != "table" {
		return nil
	}
	fmt.Fprint(a.Err, "Keep this change? [y/N] ")
	answers := make(chan string, 1) // the goroutine ends with the process, because a read from a terminal cannot be canceled
	go func() {
		if line, err := bufio.NewReader(a.In).ReadString('\n'); err == nil {
			answers <- strings.ToLower(strings.TrimSpace(line))
		}
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return a.confirmGeneration(cmd, p.Generation)
		}
		if _, err := a.Client().Apply(cmd.Context(), api.ApplyRequest{Do: api.DoRollback, Pending: p.Generation}); err != nil {
			return err
		}
		return cli.Refused("generation %d was declined and has been rolled back", p.Generation)
	case <-time.After(left):
		fmt.Fprintln(a.Err)
		if g, err := a.Client().Generation(cmd.Context(), p.Generation); err == nil && g.State == "confirmed" {
			fmt.Fprintf(a.Err, "generation %d was confirmed by another client\n", p.Generation)
			return nil
		}
		return cli.Refused("generation %d was not confirmed and has been rolled back", p.Generation)
	case <-cmd.Context().Done():
		fmt.Fprintln(a.Err)
		if r.Kubernetes {
			return cli.Refused("generation %d was not confirmed and has been rolled back", p.Generation)
		}
		return cli.Refused("generation %d will be rolled back at %s unless you run: bulkhead policy confirm",
			p.Generation, cli.Clock(p.Deadline))
	}
}

func (a *app) confirmGeneration(cmd *cobra.Command, n uint64) error {
	p, err := a.Client().Confirm(cmd.Context(), api.ConfirmRequest{Generation: n})
	if err != nil {
		return err
	}
	return a.Print(p, func() { fmt.Fprintf(a.Out, "generation %d is confirmed\n", p.Generation) })
}

// warnRows lists denied edges on stderr, so that the output of -o json stays valid.
func (a *app) warnRows(verb string, rows []api.PreviewRow) {
	stderr := cli.Env{Out: a.Err, Color: a.Color && cli.IsTerminal(a.Err)}
	stderr.PrintRows(verb, rows)
}

func (a *app) printApplied(r api.ApplyResult) {
	for _, part := range []struct {
		word  string
		names []string
	}{{"created", r.Created}, {"changed", r.Changed}, {"unchanged", r.Unchanged}, {"removed", r.Removed}} {
		for _, name := range part.names {
			fmt.Fprintf(a.Out, "%-9s  %s\n", part.word, name)
		}
	}
	for _, m := range r.Modes {
		fmt.Fprintf(a.Out, "mode       %s\n", m)
	}
	for _, w := range r.Warnings {
		fmt.Fprintf(a.Out, "warning    %s\n", w)
	}
	if r.Kubernetes {
		if len(r.Created)+len(r.Changed)+len(r.Unchanged)+len(r.Removed)+len(r.Modes) == 0 {
			fmt.Fprintln(a.Out, "nothing to change")
		}
		return
	}
	fmt.Fprintf(a.Out, "generation %d is active in %s\n", r.Generation, cli.Plural(r.Workloads, "workload", "workloads"))
}
