package policycmd

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/threshold"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

type lintFlags struct {
	paths, disable []string
	config, flows  string
	used           bool
	idle           time.Duration
	failOn         string
}

func (a *app) policyLint() *cobra.Command {
	var f lintFlags
	cmd := &cobra.Command{
		Use:   "lint -f FILE | --used",
		Short: "Check policies for mistakes, without a daemon",
		Long: `Check policies for mistakes, without a daemon. Besides errors, the command reports valid but probably
unintended constructs: rules that never apply, selectors that match nothing, unknown ports and names,
overly broad peers and missing DNS rules.

Pass the policies and their inventory with -f. An inventory consists of Namespace, Pod, Service and Node
manifests, or the output of "bulkhead workloads -o json". Checks that need an inventory are skipped without
one. --used queries all nodes for rules that have been unused for --idle, and fails if one does not answer;
without -f, it lints the active policies. To suppress checks, use --disable or --config, or annotate a policy with
` + lint.IgnoreAnnotation + `: CHECK,CHECK.

Exit codes: 0 no findings at or above --fail-on, 1 findings, 2 invalid usage or an unreadable file.`,
		Example: "  bulkhead policy lint -f policies/ -f cluster.yaml\n  bulkhead policy lint -f policies/ -o sarif > lint.sarif",
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.runLint(cmd, &f) },
	}
	a.FilesFlag(cmd, &f.paths)
	cmd.Flags().BoolVar(&f.used, "used", false, "query the daemon for unused rules")
	cmd.Flags().DurationVar(&f.idle, "idle", threshold.DefaultIdle, "with --used, report rules that have been unused for this long")
	cmd.Flags().StringVar(&f.failOn, "fail-on", lint.Warning.String(),
		"minimum severity that causes exit code 1: note, warning, error or never")
	cmd.Flags().StringSliceVar(&f.disable, "disable", nil, "checks to disable; may be repeated")
	cmd.Flags().StringVar(&f.config, "config", "", "file that lists checks under \"disable\" (default: "+lintConfig+", if it exists)")
	cmd.Flags().StringVar(&f.flows, "flows", "", "recorded calls to check, as printed by \"bulkhead graph -o json\"")
	cli.Complete(cmd, "disable", optionalChecks()...)
	cli.Complete(cmd, "fail-on", "note", "warning", "error", "never")
	cli.AddOutputFormat(cmd, "sarif")
	return a.NodeFlag(cmd)
}

func (a *app) runLint(cmd *cobra.Command, f *lintFlags) error {
	if !f.used && a.Node != "" {
		return cli.Usage(cmd, "--node requires --used")
	}
	if !f.used {
		if err := cli.NeedFiles(cmd, f.paths); err != nil {
			return err
		}
	}
	threshold, err := parseFailOn(f.failOn)
	if err != nil {
		return cli.Usage(cmd, "--fail-on %v", err)
	}
	disabled, err := a.disabledChecks(f.disable, f.config)
	if err != nil {
		return cli.BadInput(err)
	}
	findings, policies, lintErr := a.lint(cmd.Context(), f)
	findings = slices.DeleteFunc(findings, func(x lint.Finding) bool { return slices.Contains(disabled, x.Check) })
	if lintErr != nil && len(findings) == 0 {
		return lintErr
	}
	if err := a.printFindings(findings, policies); err != nil {
		return err
	}
	if lintErr != nil {
		return lintErr
	}
	if worst, ok := lint.Worst(findings); ok && worst >= threshold {
		return fmt.Errorf("policy lint: %s", countFindings(findings))
	}
	return nil
}

// never is higher than every severity.
const never = lint.Error + 1

func parseFailOn(word string) (lint.Severity, error) {
	if word == "never" {
		return never, nil
	}
	s, err := lint.ParseSeverity(word)
	if err != nil {
		return 0, fmt.Errorf("%q: want note, warning, error or never", word)
	}
	return s, nil
}

func (a *app) printFindings(findings []lint.Finding, policies int) error {
	if findings == nil {
		findings = []lint.Finding{}
	}
	if a.Output == "sarif" {
		e := json.NewEncoder(a.Out)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(lint.Report(findings, cli.ReadBuild().String()))
	}
	a.Sanitize(&findings)
	return a.Print(findings, func() {
		for _, f := range findings {
			fmt.Fprintln(a.Out, f)
		}
		if len(findings) == 0 {
			fmt.Fprintf(a.Out, "%s, no problems found\n", cli.Plural(policies, "policy", "policies"))
		}
	})
}

// countFindings returns a text such as "1 error, 2 warnings".
func countFindings(findings []lint.Finding) string {
	var parts []string
	for _, s := range []lint.Severity{lint.Error, lint.Warning, lint.Note} {
		n := 0
		for _, f := range findings {
			if f.Severity == s {
				n++
			}
		}
		if n > 0 {
			parts = append(parts, cli.Plural(n, s.String(), s.String()+"s"))
		}
	}
	return strings.Join(parts, ", ")
}
