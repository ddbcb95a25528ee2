package nodecmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) audit() *cobra.Command {
	var limit int
	cmd := a.Listing(&cobra.Command{
		Use:   "audit [[NODE/]LINE]",
		Short: "List the entries of the audit log",
		Long: `List the entries of the audit logs of all nodes: each change, its author and its source. Each node numbers
its own lines. With a line, show the state before and after that change.`,
		Args: cli.ArgCount("at most one: [NODE/]LINE", 0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return a.auditLine(cmd, args[0])
			}
			return a.listAudit(cmd.Context(), limit)
		},
	})
	cmd.Flags().IntVar(&limit, "limit", 100, "maximum number of recent entries (0 for all)")
	cmd.AddCommand(a.auditVerify())
	return a.NodeFlag(cmd)
}

func (a *app) listAudit(ctx context.Context, limit int) error {
	fetch := func(ctx context.Context) ([]api.AuditEntry, error) { return a.Client().Audit(ctx, limit) }
	list, coverage, err := cli.Gather(ctx, a.Env, fetch)
	if err != nil {
		return err
	}
	a.WarnMissing(coverage)
	name := func(e api.AuditEntry) string {
		if coverage.Answered > 1 {
			return fmt.Sprintf("%s/%d", e.Node, e.Line)
		}
		return strconv.FormatUint(e.Line, 10)
	}
	return cli.PrintList(a.Env, list, list, name, func() {
		var rows [][]string
		for _, e := range list {
			rows = append(rows, []string{name(e), cli.Date(e.Time), e.From, e.Who, e.Action, changesText(e)})
		}
		a.Table("LINE TIME FROM WHO ACTION CHANGED", rows)
	})
}

// changesText summarizes the changes of an entry, as in "Policy shop/web and 2 more".
func changesText(e api.AuditEntry) string {
	switch len(e.Changes) {
	case 0:
		return e.Message
	case 1:
		return quote.Text(e.Changes[0].Name)
	}
	return fmt.Sprintf("%s and %d more", quote.Text(e.Changes[0].Name), len(e.Changes)-1)
}

func (a *app) auditLine(cmd *cobra.Command, text string) error {
	ctx := cmd.Context()
	if node, line, found := strings.Cut(text, "/"); found {
		a.Node = node
		text = line
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return cli.Usage(cmd, "line %q: want a line number from bulkhead audit", text)
	}
	if a.Node != "" {
		ctx = a.Scope(ctx, nil)
	}
	list, err := a.Client().Audit(ctx, 0)
	if err != nil {
		return err
	}
	for _, e := range list {
		if e.Line == n {
			return a.Print(e, func() { a.printAuditLine(e) })
		}
	}
	return fmt.Errorf("line %d: not in the audit log; list the retained lines with: bulkhead audit", n)
}

func (a *app) printAuditLine(e api.AuditEntry) {
	author := e.Who
	if e.UID != nil {
		author += fmt.Sprintf(" (uid %d, %s, pid %d)", *e.UID, e.Process, e.PID)
	}
	fmt.Fprintf(a.Out, "line %d  %s by %s, from %s on %s at %s\n",
		e.Line, e.Action, author, e.From, e.Node, e.Time.Local().Format("2006-01-02 15:04:05"))
	if e.Generation > 0 {
		fmt.Fprintf(a.Out, "generation  %d\n", e.Generation)
	}
	if e.Message != "" {
		fmt.Fprintf(a.Out, "message     %s\n", e.Message)
	}
	for _, c := range e.Changes {
		if !strings.Contains(c.Before+c.After, "\n") {
			fmt.Fprintf(a.Out, "%s: %s → %s\n", quote.Text(c.Name), orNone(c.Before), orNone(c.After))
			continue
		}
		patch := diff.Diff(c.Name+" before", []byte(c.Before), c.Name+" after", []byte(c.After))
		for line := range strings.Lines(string(patch)) {
			if !strings.HasPrefix(line, "diff ") {
				fmt.Fprintln(a.Out, quote.Text(strings.TrimSuffix(line, "\n")))
			}
		}
	}
}

func orNone(text string) string { return cmp.Or(quote.Text(text), "(none)") }

func (a *app) auditVerify() *cobra.Command {
	return a.NodeFlag(&cobra.Command{
		Use:   "verify",
		Short: "Check that no line of the audit log was changed or removed",
		Long: `Check that no line of the audit log was changed or removed.

Each line contains the hash of the previous line, and the daemon stores the latest hash separately. If a
line was changed or is missing, the command reports the first such line and exits with 1.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, coverage, err := cli.Gather(cmd.Context(), a.Env, a.Client().VerifyAudit)
			if err != nil {
				return err
			}
			a.WarnMissing(coverage)
			subject := fmt.Sprintf("audit log, lines %d to %d", r.First, r.Last)
			if coverage.Answered > 1 {
				subject = fmt.Sprintf("audit logs of %d nodes", coverage.Answered)
			}
			err = a.Print(r, func() { fmt.Fprintf(a.Out, "%s: %s\n", subject, cmp.Or(r.Fault, "unchanged")) })
			return cmp.Or(err, cli.ExitIf(r.Fault != "", cli.ExitError))
		},
	})
}
