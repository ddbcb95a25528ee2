package policycmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
)

func (a *app) policyLint() *cobra.Command {
	var paths []string
	var used bool
	idle := 30 * 24 * time.Hour
	failOn := lint.Warning.String()
	cmd := &cobra.Command{
		Use:   "lint -f FILE | --used",
		Short: "Check policies for mistakes, without a daemon",
		Long: `Check policies for mistakes, without a daemon. Besides errors, the command reports valid but probably
unintended constructs: rules that never apply, selectors that match nothing, unknown ports and names,
overly broad peers and missing DNS rules.

Pass the policies and their inventory with -f. An inventory consists of Namespace, Pod, Service and Node
manifests, or the output of "bulkhead workloads -o json". Checks that need an inventory are skipped without
one. --used queries the daemon for rules that have been unused for --idle; without -f, it lints the active
policies. To suppress checks, annotate a policy with ` + lint.IgnoreAnnotation + `: CHECK,CHECK.

Exit codes: 0 no findings at or above --fail-on, 1 findings, 2 invalid usage or an unreadable file.`,
		Example: "  bulkhead policy lint -f policies/ -f cluster.yaml\n  bulkhead policy lint -f policies/ -o sarif > lint.sarif",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			options := lint.Options{Now: time.Now(), Idle: idle}
			var held []api.Policy
			if used {
				var err error
				if held, err = a.Client().Policies(cmd.Context()); err != nil {
					return err
				}
				options.Used = usedRules(held)
			} else if err := cli.NeedFiles(cmd, paths); err != nil {
				return err
			}
			least, err := parseFailOn(failOn)
			if err != nil {
				return cli.Usage(cmd, "--fail-on %v", err)
			}
			found, policies, err := a.lint(paths, held, options)
			if err != nil {
				return err
			}
			if err := a.printFindings(found, policies); err != nil {
				return err
			}
			if worst, any := lint.Worst(found); any && worst >= least {
				return fmt.Errorf("policy lint: %s", countFindings(found))
			}
			return nil
		},
	}
	a.FilesFlag(cmd, &paths)
	cmd.Flags().BoolVar(&used, "used", false, "query the daemon for unused rules")
	cmd.Flags().DurationVar(&idle, "idle", idle, "with --used, report rules that have been unused for this long")
	cmd.Flags().StringVar(&failOn, "fail-on", failOn, "minimum severity that causes exit code 1: note, warning, error or never")
	cli.Complete(cmd, "fail-on", "note", "warning", "error", "never")
	cli.AddOutputFormat(cmd, "sarif")
	return cmd
}

// never is above every severity.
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

// lint reads files and lints the policies in them. Mistakes of reading are findings too, and then the
// only ones. Without files what is held by the daemon is linted.
func (a *app) lint(paths []string, held []api.Policy, o lint.Options) (found []lint.Finding, policies int, err error) {
	if len(paths) == 0 {
		set, err := activePolicies(held)
		if err != nil {
			return nil, 0, err
		}
		return lint.Check(set, nil, o), set.Len(), nil
	}
	off, err := a.readOffline(paths)
	if err != nil {
		found := readingFindings(err)
		if found == nil {
			return nil, 0, err
		}
		return found, 0, nil
	}
	if err := needPolicies(off, paths); err != nil {
		return nil, 0, err
	}
	view := off.Cluster.View()
	if len(view.Workloads) == 0 {
		view = nil
	}
	o.Partial = off.Partial
	found = lint.Check(off.Set, view, o)
	return found, off.Set.Len() + len(off.Set.Shadows()), nil
}

// atLine is how a message begins that has a place in a file.
var atLine = regexp.MustCompile(`^(.+?):\d+(:\d+)?: `)

// readingFindings makes findings of what was wrong with files; nil: something else was wrong.
func readingFindings(err error) []lint.Finding {
	var out []lint.Finding
	for _, text := range offline.Messages(errors.Unwrap(err)) {
		m := atLine.FindStringSubmatch(text)
		if m == nil {
			if len(out) == 0 {
				return nil
			}
			out = append(out, lint.Syntax(out[0].File, errors.New(text)))
			continue
		}
		out = append(out, lint.Syntax(m[1], errors.New(text)))
	}
	return out
}

func (a *app) printFindings(found []lint.Finding, policies int) error {
	if found == nil {
		found = []lint.Finding{}
	}
	if a.Output == "sarif" {
		e := json.NewEncoder(a.Out)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(lint.Report(found, cli.ReadBuild().String()))
	}
	a.Sanitize(&found)
	return a.Print(found, func() error {
		for _, f := range found {
			fmt.Fprintln(a.Out, f)
		}
		if len(found) == 0 {
			fmt.Fprintf(a.Out, "%s, no problems found\n", cli.Plural(policies, "policy", "policies"))
		}
		return nil
	})
}

// countFindings is "1 error, 2 warnings".
func countFindings(found []lint.Finding) string {
	var parts []string
	for _, s := range []lint.Severity{lint.Error, lint.Warning, lint.Note} {
		n := 0
		for _, f := range found {
			if f.Severity == s {
				n++
			}
		}
		if n > 0 {
			parts = append(parts, cli.Plural(n, s.String(), s.String()+"s"))
		}
	}
	return strings.Join(slices.Clip(parts), ", ")
}
