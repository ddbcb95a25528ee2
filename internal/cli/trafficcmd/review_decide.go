package trafficcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (a *app) decide(decision, short string) *cobra.Command {
	return &cobra.Command{
		Use:   decision + " CLIENT [SERVER PROTOCOL/PORT]",
		Short: short,
		Long: short + ". Name one connection, or only a client to select all of its connections.\n" +
			`No verdict changes; "bulkhead allow" and "bulkhead deny" decide and change the policies in one step.`,
		Example:           fmt.Sprintf("  bulkhead review %s shop/web shop/db TCP/5432\n  bulkhead review %s shop/web", decision, decision),
		ValidArgsFunction: a.TwoEnds,
		Args:              cli.ArgCount("CLIENT, or CLIENT SERVER PROTOCOL/PORT", 1, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := api.ReviewRequest{Decision: decision}
			if len(args) == 3 {
				p, err := parsePort(args[2])
				if err == nil && p.PortName != "" {
					err = fmt.Errorf("port %q: want the port number shown by bulkhead review", args[2])
				}
				if err != nil {
					return cli.Usage(cmd, "%v", err)
				}
				if req.Server, err = a.StoredEnd(cmd.Context(), args[1]); err != nil {
					return err
				}
				req.Protocol = p.Protocol
				req.Port = p.Port
			}

			var err error
			if req.Client, err = a.StoredEnd(cmd.Context(), args[0]); err != nil {
				return err
			}
			r, err := a.Client().Decide(cmd.Context(), req)
			if api.HasCode(err, api.NotFound) && len(args) == 3 {
				return fmt.Errorf("%w\nto decide any other call: bulkhead allow|deny CLIENT SERVER PROTOCOL/PORT [--out DIR]", err)
			}
			if err != nil {
				return err
			}
			edits, undo := a.withdraw(cmd.Context(), req, r.Held)
			a.checkDenials(cmd.Context(), r.Held)
			return a.Print(r, func() {
				for _, e := range r.Held {
					server := a.Show(heldServer(e)) + " " + cli.PortOf(e.Protocol, e.Port)
					fmt.Fprintf(a.Out, "%s  %s → %s\n", e.State, quote.Text(a.Show(e.Client)), quote.Text(server))
					a.printNextStep(e, len(edits) > 0)
				}
				a.printWithdrawn(edits, undo)
			})
		},
	}
}

// checkDenials sets the obstacle of each refused call that still passes, and for which "deny" would be refused.
func (a *app) checkDenials(ctx context.Context, edges []api.HeldEdge) {
	var calls []api.Connection
	for _, e := range edges {
		if e.State != "accepted" && len(e.DeniedBy) == 0 {
			calls = append(calls, namedCall(e))
		}
	}
	refused, _ := patch.TryDenials(ctx, a.Patch, calls)
	for i, e := range edges {
		if slices.Contains(refused, namedCall(e)) {
			edges[i].Obstacle = advice.Undeniable
		}
	}
}

// namedCall returns the call that the commands for an edge name.
func namedCall(e api.HeldEdge) api.Connection {
	c := apirow.CallOf(e.Edge)
	return api.Connection{Client: c.Client, Server: c.Server, Protocol: c.Protocol, Port: c.Port}
}

// printNextStep names the step that puts a decision into effect, because a decision changes no verdict.
func (a *app) printNextStep(e api.HeldEdge, edited bool) {
	call := apirow.CallOf(e.Edge).Shown(a.ShowService)
	switch accepted := e.State == "accepted"; {
	case accepted && e.Rule != "":
		fmt.Fprintf(a.Out, "  the rule %s still denies it; see: %s\n", quote.Text(e.Rule), command.Explain(call))
	case accepted && len(e.DeniedBy) > 0:
		fmt.Fprintf(a.Out, "  policy still denies it; to add the rules: %s\n", rollout.AllowCommand(e, a.ShowService))
	case accepted:
		fmt.Fprintln(a.Out, "  no policy has changed; the policies that bulkhead protect generates from now on include it")
	case e.Obstacle != "":
		fmt.Fprintf(a.Out, "  generated policies omit it from now on; %s\n", e.Obstacle)
	case len(e.DeniedBy) == 0 && edited:
		fmt.Fprintf(a.Out, "  policy still allows it; to deny it now: %s\n", command.Deny(call))
	case len(e.DeniedBy) == 0:
		fmt.Fprintf(a.Out, "  no policy has changed; to deny it now: %s\n", command.Deny(call))
	}
}

// withdraw removes the dormant rules of the edges that a request has refused. The decision stands if that fails.
func (a *app) withdraw(ctx context.Context, req api.ReviewRequest, edges []api.HeldEdge) (edits []api.PolicyText, undo string) {
	if req.Server == "" { // it has selected only edges that were never accepted
		return nil, ""
	}

	var result api.ApplyResult
	p, err := a.Withdrawal(ctx, edges, nil, "")
	if err == nil && len(p.Edits) > 0 {
		result, err = a.Apply(ctx, api.ApplyRequest{Edits: p.Edits, Message: "bulkhead review refuse"})
	}
	if err != nil {
		a.Warn(`any rules from "bulkhead allow" stay until "bulkhead protect" removes them: %s`, quote.Text(err.Error()))
		return nil, ""
	}

	req.Change = result.Change
	if req.Change != 0 {
		if _, err := a.Client().Decide(context.WithoutCancel(ctx), req); err != nil {
			a.Warn("an undo would restore the rules, but keep the refusal: %s", quote.Text(err.Error()))
		}
	}
	if list := a.UndoAdvice(result); len(list) > 0 {
		undo = list[0].Command
	}
	return p.Edits, undo
}

func (a *app) printWithdrawn(edits []api.PolicyText, undo string) {
	for _, e := range edits {
		fmt.Fprintf(a.Out, "removed a rule that had no effect yet from %s\n", quote.Text(policy.Key(e.PolicyName).String()))
	}
	if len(edits) > 0 {
		a.Stdout().Prose(`if you have copied these policies to a folder, run "bulkhead deny" with --out too, or applying it restores the rules`)
	}
	if undo != "" {
		cli.PrintUndo(a.View(a.Out), undo, true)
	}
}
