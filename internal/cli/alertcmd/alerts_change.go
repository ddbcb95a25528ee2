package alertcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/changecmd"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

func (a *app) alertChange(allow bool) *cobra.Command {
	word := "block"
	short := "Add a policy that denies the connections of an alert"
	if allow {
		word = "allow"
		short = "Add the rules that allow the connections of an alert"
	}
	var paths []string
	c := changecmd.Change{EffectShown: true}
	cmd := &cobra.Command{
		Use:   word + " ID [SERVER[:PROTOCOL/PORT]...]",
		Short: short,
		Long: short + `. Name servers, or servers and ports, to limit the change to those connections.
The command in an alert's advice names them, so it does not affect events that join the alert later.
Of several outside clients, only the first is covered; name others with from:ADDRESS.

The command shows the new rules and asks for confirmation. With -f, it also adds them to your policy files,
preserving comments and layout. With --confirm-within, the change is rolled back unless it is confirmed in time.

If Argo CD or Flux manages a policy, only your files change. Without -f, the command prints a patch to commit.`,
		Args:              someArgs("an alert ID is required"),
		ValidArgsFunction: a.completeAlert,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := api.AlertChangeRequest{ID: args[0], Allow: allow, Servers: a.Subjects(args[1:])}
			return a.EditFiles(cmd.Context(), paths, func() error { return a.runAlertChange(cmd, &c, req, paths) })
		},
	}
	cmd.Flags().StringArrayVarP(&paths, "file", "f", nil, "policy file or directory to update as well; may be repeated")
	cli.FlagAlias(cmd, "filename", "file")
	c.Flags(cmd)
	return cmd
}

// runAlertChange shows the rules for an alert, asks for confirmation, and applies them.
func (a *app) runAlertChange(cmd *cobra.Command, c *changecmd.Change, req api.AlertChangeRequest, paths []string) error {
	if a.Backend != nil {
		a.Backend.AllowOtherNamespaces() // a call needs a rule at both of its ends
	}
	files, err := a.ReadFiles(paths)
	if err != nil {
		return err
	}
	plan, err := a.planAlertChange(cmd, &req)
	if err != nil {
		return err
	}
	if c.DryRun {
		return cli.Render(a.Env, plan, PrintAdditions)
	}
	if a.PrintsText() {
		if err := cli.RenderPart(a.Env, a.Out, plan, PrintAdditions); err != nil {
			return err
		}
	}
	refuses := plan.Decisions != nil && len(plan.Decisions.Refuse) > 0 // also a call that policy denies already
	if len(plan.Rules)+len(plan.Learn) == 0 && !refuses {
		return cli.Refused("nothing to change")
	}
	if !c.Yes {
		if plan, err = a.confirmRules(cmd, req, plan); err != nil {
			return err
		}
		if files, err = a.ReadFiles(paths); err != nil { // they may have been edited during the question
			return err
		}
	}
	if c.Yes && !a.PrintsText() { // otherwise the notes or the question have named them
		if err := a.ConfirmReleases(plan.Releases, c.Yes); err != nil {
			return err
		}
	}
	return a.applyAlertChange(cmd, c, plan, req, files)
}

// planAlertChange fetches the rules for a request. If the user named no servers, it sets req.Servers to the alert's current
// subjects. The command ends by acknowledging req, which must not cover events that arrive after the user saw the rules.
func (a *app) planAlertChange(cmd *cobra.Command, req *api.AlertChangeRequest) (api.AlertChange, error) {
	userNamedServers := len(req.Servers) > 0
	if list, err := a.alertsWith(cmd, req.ID); err == nil && !userNamedServers {
		list = slices.DeleteFunc(list, func(al alert.Alert) bool { return req.Allow && al.NeedsOwnID(req.ID) })
		req.Servers = subjectsOf(list)
	}
	plan, err := a.Client().AlertChange(cmd.Context(), *req)
	limitedToSubjects := !userNamedServers && len(req.Servers) > 0
	if limitedToSubjects && api.HasCode(err, api.NotFound) {
		// An older daemon accepts only servers here, not other subjects, so ask again without the limit.
		req.Servers = nil
		return a.Client().AlertChange(cmd.Context(), *req)
	}
	return plan, err
}

// completeAlert completes an alert ID, and after it the servers of that alert.
func (a *app) completeAlert(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return a.OneOf(a.alertIDs)(cmd, args, typed)
	}
	servers := func(ctx context.Context) []string { return a.alertServers(ctx, args[0]) }
	return a.OneOf(servers)(cmd, args, typed)
}

func (a *app) alertServers(ctx context.Context, id string) (servers []string) {
	all, _ := a.fetchAlerts(ctx, "", 0)
	for _, al := range all {
		if al.ID == id && al.Details != nil {
			servers = append(servers, cli.Names(al.Details.Edges, func(e alert.Edge) string { return e.Server })...)
		}
	}
	return servers
}

// PrintAdditions prints rules with the policy that they would be added to.
func PrintAdditions(v cli.View, plan api.AlertChange) {
	for _, r := range plan.Rules {
		name := v.Name(r.Namespace + "/" + r.Name)
		switch {
		case r.Namespace == "":
			v.Line("a new %s %s:", r.Kind, r.Name)
		case r.Direction == "":
			v.Line("a new %s %s:", r.Kind, name)
		default:
			v.Line("to %s of %s %s:", r.Direction, r.Kind, name)
		}
		for line := range strings.Lines(r.YAML) {
			v.Line("+ %s", quote.Text(strings.TrimSuffix(line, "\n")))
		}
	}
	cli.PrintEffectLines(v, cli.EffectLines(v.Platform, plan.Effect), cli.Proposed)
	for _, l := range plan.Learn {
		v.Line("add to the baseline: %s", l)
	}
	for _, n := range plan.Notes {
		v.Line("note: %s", v.Invoked(n))
	}
}

// confirmRules asks for confirmation and then fetches the policies again, because they may have changed since they were
// shown.
func (a *app) confirmRules(cmd *cobra.Command, req api.AlertChangeRequest, shown api.AlertChange) (api.AlertChange, error) {
	effect := "this adds rules to " + cli.Plural(len(shown.Rules), "policy", "policies")
	switch {
	case len(shown.Rules) > 0:
	case req.Allow:
		effect = "this adds the connections to the baseline"
	default:
		effect = "this records that the connections are refused"
	}
	if len(shown.Releases) > 0 {
		effect += ", and ends " + quote.Text(cli.QuarantineOf(a.Platform(), shown.Releases))
	}
	if err := a.Confirm(effect); err != nil {
		return shown, err
	}
	plan, err := a.Client().AlertChange(cmd.Context(), req)
	isSame := slices.Equal(plan.Rules, shown.Rules) && slices.Equal(plan.Learn, shown.Learn) && slices.Equal(plan.Releases, shown.Releases)
	if err == nil && (!isSame || !reflect.DeepEqual(plan.Effect, shown.Effect)) {
		err = cli.Refused("the policies or the alert changed after the preview; nothing was changed; run the command again")
	}
	return plan, err
}

// applyAlertChange applies the rules, and writes them to the user's files.
func (a *app) applyAlertChange(cmd *cobra.Command, c *changecmd.Change, plan api.AlertChange, req api.AlertChangeRequest,
	files []api.File) error {
	edited, err := addRules(files, plan.Rules, a.Kube != nil)
	if err != nil {
		return err
	}
	live, printed, err := a.applyRules(cmd, c, plan, req, len(files) > 0)
	if err != nil {
		return err
	}
	if err := a.writeEdited(files, edited); err != nil {
		if live {
			return fmt.Errorf("the rules are active, but your file was not updated: %w", err)
		}
		return err
	}
	if !live {
		fmt.Fprintln(a.Err, "the cluster is unchanged until you commit or apply your files")
	} else if err := c.Await(cmd.Context(), a.Env, plan.Effect); err != nil {
		return err
	}
	if plan.Obstacles > 0 {
		return cli.Refused("%s could not be decided, so the alert stays open; see the notes",
			cli.Plural(plan.Obstacles, "connection", "connections"))
	}
	if plan.Decisions == nil { // an older daemon takes the decision only as a mark
		mark := api.AlertMark{ID: req.ID, Ack: true, Learn: req.Allow, Servers: req.Servers, Message: c.Request.Message}
		_, err = a.Client().MarkAlert(cmd.Context(), mark)
	}
	if err != nil || printed {
		return err
	}
	return a.Print(plan, func() {})
}

// applyRules applies the changed policies with their decisions. live is false if some are Kubernetes objects that only the
// user's files can change. printed means that the result of a change is on standard output.
func (a *app) applyRules(cmd *cobra.Command, c *changecmd.Change, plan api.AlertChange, req api.AlertChangeRequest,
	hasFiles bool) (live, printed bool, err error) {
	c.Request.Decisions = plan.Decisions
	live = len(plan.Objects) == 0
	if len(plan.Files) > 0 {
		if len(plan.Edits) == 0 { // an older daemon
			c.Request.Files = plan.Files
		}
		c.Request.Message = cmp.Or(c.Request.Message, "alert "+req.ID)
		apply := func(p api.Patch) error {
			c.Request.Edits, c.Request.Token = p.Edits, ""
			return c.Run(cmd, a.Env)
		}
		shown := patchOf(plan)
		err = changecmd.ApplyRebased(&shown, apply, func() (api.Patch, error) {
			fresh, err := a.Client().AlertChange(cmd.Context(), req)
			return patchOf(fresh), err
		})

		var refusal *api.Error
		if managed := errors.As(err, &refusal) && refusal.Patch != ""; !managed || !hasFiles {
			return live, true, err
		}
		live = false // another tool manages the object, so only the files change
	}
	if plan.Decisions == nil {
		return live, false, nil
	}
	result, err := a.Client().Apply(cmd.Context(), api.ApplyRequest{Decisions: plan.Decisions, Message: c.Request.Message})
	if err != nil {
		return live, false, err
	}
	out := recordedDecision{ApplyResult: result, DeniedAlready: live && !req.Allow, Advice: a.UndoAdvice(result)}
	out.Undo = a.Platform().Invoked(out.Undo)
	return live, true, cli.Render(a.Env, out, printRecordedDecision)
}

// recordedDecision is the result of "alerts allow" and "alerts block" if they change no active policy.
type recordedDecision struct {
	api.ApplyResult
	DeniedAlready bool            `json:"deniedAlready,omitempty"`
	Advice        []advice.Advice `json:"advice,omitempty"`
}

func printRecordedDecision(v cli.View, r recordedDecision) {
	if r.DeniedAlready {
		v.Prose("the denial is recorded; no policy needs a change")
	}
}

func patchOf(plan api.AlertChange) api.Patch {
	return api.Patch{Edits: plan.Edits, Effect: *cmp.Or(plan.Effect, &api.Effect{})}
}
