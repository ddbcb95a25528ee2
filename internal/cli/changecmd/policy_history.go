package changecmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

func (a *app) policyHistory() *cobra.Command {
	var limit int
	cmd := a.Listing(&cobra.Command{
		Use:   "history [GENERATION]",
		Short: "List policy and mode changes, or show what one of them changed",
		Args:  cli.ArgCount("at most one: GENERATION", 0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				n, err := a.generation(cmd, args[0])
				if err != nil {
					return err
				}
				g, err := a.Client().Generation(cmd.Context(), n)
				if err != nil {
					return err
				}
				a.addRecordedTexts(cmd.Context(), &g)
				return a.Print(g, func() { a.printGeneration(g) })
			}
			list, err := a.readGenerations(cmd.Context(), limit)
			if err != nil {
				return err
			}
			return cli.PrintList(a.Env, list, list, generationName, func() {
				a.listGenerations(list)
				a.listOtherChanges(cmd.Context(), limit)
			})
		},
	})
	cmd.Flags().IntVar(&limit, "limit", 0, "maximum number of recent changes")
	return cmd
}

// readGenerations lists the changes. On a host, --namespace limits them to a project; the plugin limits those of objects itself.
func (a *app) readGenerations(ctx context.Context, limit int) ([]api.Generation, error) {
	if a.Kube != nil || a.NamespaceFlag() == "" {
		return a.Client().History(ctx, limit)
	}
	a.WarnIfUnknownProject(ctx)

	list, err := a.Client().HistoryIn(ctx, a.NamespaceFlag(), limit)
	if api.HasCode(err, api.BadRequest) {
		a.Warn("the daemon is older than this program, and lists the changes of all projects")
		return a.Client().History(ctx, limit)
	}
	return list, err
}

func generationName(g api.Generation) string { return strconv.FormatUint(g.Number, 10) }

func (a *app) listGenerations(list []api.Generation) {
	var rows [][]string
	for _, g := range list {
		rows = append(rows, []string{
			command.ChangeName(g.Number), cli.Age(g.Time), shownCause(cmp.Or(g.Command, g.Cause)),
			strconv.Itoa(g.Created), strconv.Itoa(g.Changed), strconv.Itoa(g.Removed), strconv.Itoa(g.Modes),
			g.State, g.Who, g.Message,
		})
	}
	a.View(a.Out).Table("GENERATION AGE CAUSE CREATED CHANGED REMOVED MODES STATE WHO MESSAGE", rows)
}

// modeOf begins the name of an [api.GenerationChange] that is about a mode.
const modeOf = "mode of "

func (a *app) printGeneration(g api.Generation) {
	fmt.Fprintf(a.Out, "generation %s  %s by %s at %s\n",
		command.ChangeName(g.Number), shownCause(cmp.Or(g.Command, g.Cause)), g.Who, g.Time.Local().Format("2006-01-02 15:04:05"))
	if g.Message != "" {
		a.View(a.Out).Line("message     %s", g.Message)
	}
	if g.State != "" {
		fmt.Fprintf(a.Out, "state       %s\n", g.State)
	}
	for _, f := range g.Files {
		fmt.Fprintf(a.Out, "file        %s\n", f)
	}
	for _, c := range g.Changes {
		if service, isMode := strings.CutPrefix(c.Name, modeOf); isMode {
			c.Name = modeOf + a.ShowService(service)
		}
		if c.File == "" {
			fmt.Fprintf(a.Out, "%s: %s\n", c.Name, c.What)
		} else {
			fmt.Fprintf(a.Out, "%-10s  %s  (%s)\n", c.What, c.Name, c.File)
		}
		if !lacksText(c) && c.Before != c.After {
			folder.PrintDiff(a.View(a.Out).W, c.Name, asLines(c.Before), asLines(c.After))
		}
	}
}

func asLines(text string) []byte {
	if text == "" {
		return nil
	}
	return []byte(strings.TrimSpace(text) + "\n")
}

// lacksText reports whether a version of a changed policy is unknown.
func lacksText(c api.GenerationChange) bool {
	existed, exists := c.What == "changed" || c.What == "removed", c.What == "changed" || c.What == "created"
	return existed && c.Before == "" || exists && c.After == ""
}

// addRecordedTexts completes a generation from the node's history. A generation keeps only what a rollback needs, which
// excludes the current policies and those of policyDir. After an error, the texts stay unknown.
func (a *app) addRecordedTexts(ctx context.Context, g *api.Generation) {
	lacking := map[string]*api.GenerationChange{}
	for i, c := range g.Changes {
		if lacksText(c) {
			lacking[c.Name] = &g.Changes[i]
		}
	}

	q := api.RecordQuery{Kind: api.RecordChanges, Texts: true, Since: g.Time.Add(-time.Second), Until: g.Time.Add(time.Minute)}
	for more := len(lacking) > 0; more; more = len(lacking) > 0 && !q.Page.IsZero() {
		page, _ := a.Client().Records(ctx, q)
		for _, r := range page.Changes {
			for _, e := range r.Edits {
				name := state.PolicyRef{Key: policy.Key{Kind: e.Kind, Namespace: e.Namespace, Name: e.Name}, Shadow: e.Shadow}.String()
				c := lacking[name]
				isSameChange := c != nil && r.Number == g.Number && c.What == e.What
				if isSameChange && !e.Partial {
					c.Before, c.After = e.Before, e.After
					delete(lacking, name)
				}
			}
		}
		q.Page = page.Next
	}
}

// generation reads the number of a change, or its short form.
func (a *app) generation(cmd *cobra.Command, text string) (uint64, error) {
	switch isShort := command.IsShortChange(text); {
	case isShort && a.Backend == nil:
		return 0, cli.Usage(cmd, "change %s: only kubectl bulkhead knows the numbers that begin with a zero", text)
	case isShort:
		return a.Backend.FullNumber(cmd.Context(), text)
	}

	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, cli.Usage(cmd, "generation %q: want a number from bulkhead policy history", text)
	}
	return n, nil
}
