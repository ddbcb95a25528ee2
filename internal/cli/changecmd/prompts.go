package changecmd

import (
	"bufio"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
)

// approve prompts if a change has consequences that it does not intend, or removes active policies unasked. show prints
// what the user needs for the answer, and subject begins the question. A change that is guarded or was confirmed is then
// bound to its preview.
func (a *app) approve(c *Change, p api.Preview, unintended []api.Consequence, subject string, show func()) (asked bool, _ error) {
	held := unintended
	switch {
	case c.Yes || !c.guarded() && !a.Interactive:
		return false, nil
	case !a.Interactive:
		held = impact.OfKind(unintended, outages...)
	}

	asked = len(held) > 0 || c.removals && removedPolicies(p) > 0
	if asked || c.guarded() {
		c.Request.Token = p.Token
	}
	if !asked {
		return false, nil
	}
	show()
	return true, a.Confirm(subject + " " + a.question(held, removedPolicies(p)))
}

// showDanger prints the parts of a preview that a question is about.
func (a *app) showDanger(p api.Preview) {
	for _, name := range p.Removed {
		fmt.Fprintf(a.Err, "would remove  %s\n", name)
	}
	for _, m := range cli.ShownModes(p.Modes, p.DisplayModes) {
		fmt.Fprintf(a.Err, "would set     %s\n", m)
	}
	a.warnRows("breaks", p.Breaks)
}

func removedPolicies(p api.Preview) int { return len(p.Removed) - len(p.RemovedShadows) }

// promptToKeep asks whether to keep a change that awaits confirmation. Without a terminal, it prints the command that
// confirms it. If no answer arrives, the change is rolled back.
func (a *app) promptToKeep(cmd *cobra.Command, r api.ApplyResult) error {
	p := *r.Pending
	where := ": bulkhead policy confirm"
	if r.Kubernetes { // in Kubernetes, this process performs the rollback
		where = " here"
	}
	remaining := time.Duration(p.Seconds * float64(time.Second)).Round(time.Second)
	a.Stderr().Prose("generation %d will be rolled back in %v unless it is confirmed%s", p.Generation, remaining, where)
	if !a.Interactive || a.Output != "table" {
		return nil
	}
	fmt.Fprint(a.Err, "Keep this change? [y/N] ")
	// A read from a terminal cannot be canceled. Without an answer, the goroutine stays blocked until the process exits.
	answers := make(chan string, 1)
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
	case <-time.After(remaining):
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
