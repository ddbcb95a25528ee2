package changecmd

import (
	"bufio"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

// mayBreakUnseen completes the prompt for an incomplete preview.
const mayBreakUnseen = "may break connections that the incomplete preview does not show"

// confirmHarm prompts if a change cuts observed traffic, relaxes enforcement, or, if removals is set, removes active policies.
// Without a terminal, relaxed enforcement causes only a warning, because older scripts do not expect to be refused for it.
func (a *app) confirmHarm(p api.Preview, removals bool) error {
	if !a.Interactive {
		p.Opened = nil
	}
	effects := harm(p, removals)
	if effects == "" {
		if fresh, text := cli.Denials(p.Denies); text != "" {
			a.warnRows("denies", fresh)
			a.Stderr().Prose("nothing breaks now; %s", text)
		}
		return nil
	}
	for _, name := range p.Removed {
		fmt.Fprintf(a.Err, "would remove  %s\n", name)
	}
	for _, m := range cli.ShownModes(p.Modes, p.DisplayModes) {
		fmt.Fprintf(a.Err, "would set     %s\n", m)
	}
	a.warnRows("breaks", p.Breaks)
	return a.Confirm(effects)
}

// harm describes the effects of a change that need confirmation, or returns "".
func harm(p api.Preview, removals bool) string {
	incomplete := p.Enforced && len(p.Incomplete) > 0
	removed := len(p.Removed) - len(p.RemovedShadows)
	removes := removals && removed > 0
	if len(p.Breaks)+len(p.Opened) == 0 && !incomplete && !removes {
		return ""
	}

	var effects []string
	if n := len(p.Breaks); n > 0 {
		effects = append(effects, "breaks "+cli.Plural(n, "observed call", "observed calls"))
	}
	if removed > 0 {
		effects = append(effects, "removes "+cli.Plural(removed, "policy", "policies"))
	} else if len(p.Opened) > 0 {
		effects = append(effects, "opens "+count.List(p.Opened, 3))
	}
	if incomplete {
		effects = append(effects, mayBreakUnseen)
	}
	return "this " + strings.Join(effects, " and ")
}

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
