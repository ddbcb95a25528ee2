package alertcmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

func (a *app) alertMute() *cobra.Command {
	var until, message string
	cmd := &cobra.Command{
		Use:               "mute ID... --until TIME",
		Short:             "Mute alerts until a given time",
		Args:              someAlerts,
		ValidArgsFunction: a.OneOf(a.alertIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := parseUntil(until, time.Now())
			if err != nil {
				return cli.Usage(cmd, "%v", err)
			}
			return a.mark(cmd, marksOf(args, api.AlertMark{Mute: &t, Message: message}))
		},
	}
	cmd.Flags().StringVar(&until, "until", "", "end of the mute: a duration (8h), a date (2026-12-18) or a time (2026-12-18T14:00:00Z)")
	cmd.Flags().StringVarP(&message, "message", "m", "", "reason to record in the audit log")
	return cmd
}

// parseUntil parses a duration from now, a date, or a time.
func parseUntil(text string, now time.Time) (time.Time, error) {
	t, err := history.ParseFuture(text, now)
	if err != nil || !t.After(now) {
		return t, fmt.Errorf("--until %q: want a duration (8h), or a future date (2026-12-18) or time", text)
	}
	return t, nil
}

// someArgs requires at least one argument.
func someArgs(message string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cli.Usage(cmd, "%s", message)
		}
		return nil
	}
}

var someAlerts = someArgs("at least one alert ID is required")

// marksOf returns a copy of a mark for each ID.
func marksOf(ids []string, m api.AlertMark) (marks []api.AlertMark) {
	for _, id := range ids {
		m.ID = id
		marks = append(marks, m)
	}
	return marks
}

// mark acknowledges or mutes alerts. If one ID is unknown, it continues with the others.
func (a *app) mark(cmd *cobra.Command, marks []api.AlertMark) error {
	var errs []error
	for _, m := range marks {
		r, err := a.Client().MarkAlert(cmd.Context(), m)
		if len(m.Listed) > 0 && api.HasCode(err, api.BadRequest) {
			return fmt.Errorf("%w; a daemon up to v0.8.0 acknowledges alerts only by their IDs", err)
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		errs = append(errs, cli.Render(a.Env, Marked{AlertMarked: r, ID: m.ID, MutedUntil: m.Mute}, PrintMarked))
	}
	return errors.Join(errs...)
}

// Marked is the result of "alerts ack" and "alerts mute" for one ID.
type Marked struct {
	api.AlertMarked
	ID         string     `json:"id"`
	MutedUntil *time.Time `json:"mutedUntil,omitempty"` // nil for an acknowledgement
}

// PrintMarked prints the result of "alerts ack" and "alerts mute".
func PrintMarked(v cli.View, r Marked) {
	outcome := "acknowledged"
	if r.MutedUntil != nil {
		outcome = "muted until " + cli.Date(*r.MutedUntil)
	}
	if r.Alerts > 1 {
		outcome += fmt.Sprintf(", all %d alerts with this ID", r.Alerts)
	}
	if r.Releases != nil {
		outcome += "; that has ended " + cli.QuarantineOf(v.Platform, *r.Releases)
	}
	if r.StaysOpen != "" {
		outcome = "stays open, because " + v.Invoked(r.StaysOpen)
	}
	v.Line("%s %s", r.ID, outcome)
}
