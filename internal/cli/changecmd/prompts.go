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
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// question returns the prompt for a change that has consequences which it does not intend, or that removes active policies
// unasked. It is empty if there is nothing to ask, and otherwise begins with subject. A change that is guarded or needs an
// answer is bound to its preview.
func (c *Change) question(env *cli.Env, p api.Preview, unintended []api.Consequence, subject string) string {
	held := unintended
	switch {
	case c.Yes || !c.guarded() && !env.Interactive:
		return ""
	case !env.Interactive:
		held = impact.OfKind(unintended, outages...)
	}

	asks := len(held) > 0 || c.removals && removedPolicies(p) > 0
	if asks || c.guarded() {
		c.Request.Token = p.Token
	}
	if !asks {
		return ""
	}
	return subject + " " + describeHeld(env.Platform(), held, removedPolicies(p))
}

// ask prints the first part of a result, and prompts. If the output is for a program, that part goes to stderr.
func ask[R any](env *cli.Env, part R, print func(cli.View, R), question string) error {
	env.Propose(part)
	if err := env.Aside(func() error { return cli.RenderPart(env, env.Out, part, print) }); err != nil {
		return err
	}
	return env.Confirm(question)
}

func removedPolicies(p api.Preview) int { return len(p.Removed) - len(p.RemovedShadows) }

// promptToKeep asks whether to keep a change that awaits confirmation. Without a terminal, it prints the command that
// confirms it. If no answer arrives, the change is rolled back.
func (a *app) promptToKeep(cmd *cobra.Command, r Applied) error {
	p := *r.Pending
	name := command.ChangeName(p.Generation)
	where := ": " + commandFor(r.Advice, advice.Record)
	if r.Kubernetes { // in Kubernetes, this process performs the rollback
		where = " here"
	}
	remaining := time.Duration(p.Seconds * float64(time.Second)).Round(time.Second)
	a.View(a.Err).Prose("generation %s will be rolled back in %v unless it is confirmed%s", name, remaining, where)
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
		return cli.Refused("generation %s was declined and has been rolled back", name)
	case <-time.After(remaining):
		fmt.Fprintln(a.Err)
		if g, err := a.Client().Generation(cmd.Context(), p.Generation); err == nil && g.State == "confirmed" {
			fmt.Fprintf(a.Err, "generation %s was confirmed by another client\n", name)
			return nil
		}
		return cli.Refused("generation %s was not confirmed and has been rolled back", name)
	case <-cmd.Context().Done():
		fmt.Fprintln(a.Err)
		if r.Kubernetes {
			return cli.Refused("generation %s was not confirmed and has been rolled back", name)
		}
		return cli.Refused("generation %s will be rolled back at %s unless you run: bulkhead policy confirm",
			name, cli.Clock(p.Deadline))
	}
}

func (a *app) confirmGeneration(cmd *cobra.Command, n uint64) error {
	p, err := a.Client().Confirm(cmd.Context(), api.ConfirmRequest{Generation: n})
	if err != nil {
		return err
	}
	return a.Print(p, func() { fmt.Fprintf(a.Out, "generation %s is confirmed\n", command.ChangeName(p.Generation)) })
}
