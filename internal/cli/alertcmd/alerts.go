package alertcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/history"
)

var (
	severities = []string{string(alert.Low), string(alert.Medium), string(alert.High), string(alert.Critical)}
	alertKinds = func() (out []string) {
		for _, k := range alert.Kinds {
			out = append(out, string(k))
		}
		return out
	}()
)

// alertFilter selects alerts.
type alertFilter struct {
	kind, severity, service, since string
	limit                          int
	all                            bool // include acknowledged and muted alerts
	from                           time.Time
	selected                       cli.ServiceFilter
	in                             func(names ...string) bool // see cli.Env.InNamespace
}

func (f *alertFilter) flags(a *app, cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.kind, "kind", "", "only alerts of this kind: "+strings.Join(alertKinds, ", "))
	flags.StringVar(&f.severity, "severity", "", "minimum severity: "+strings.Join(severities, ", "))
	flags.StringVar(&f.service, "service", "", "only alerts involving this service")
	flags.StringVar(&f.since, "since", "", "only alerts since a time, such as 90m, 7d, 03:00 or 2026-01-31T03:00")
	cli.Complete(cmd, "kind", alertKinds...)
	cli.Complete(cmd, "severity", severities...)
	a.CompleteServices(cmd, "service")
}

// check validates the flags, and sets the fields that are derived from them.
func (f *alertFilter) check(a *app, cmd *cobra.Command) (err error) {
	f.in = a.InNamespace
	if f.kind != "" && !slices.Contains(alertKinds, f.kind) {
		return cli.Usage(cmd, "kind %q: want %s", f.kind, strings.Join(alertKinds, ", "))
	}
	if f.severity != "" && !slices.Contains(severities, f.severity) {
		return cli.Usage(cmd, "severity %q: want %s", f.severity, strings.Join(severities, ", "))
	}
	if f.service != "" {
		f.service = a.Endpoint(f.service)
		f.selected = cli.ServiceFilter{f.service}
	}
	if f.since != "" {
		if f.from, err = history.ParseTime(f.since, time.Now()); err != nil {
			return cli.Usage(cmd, "--since %v", err)
		}
	}
	if strings.ContainsRune(f.service, '/') { // a service or application, and not an address or a reserved name
		f.selected, err = a.SelectServices(cmd.Context(), f.service)
	}
	return err
}

// matches reports whether an alert passes the filter.
func (f *alertFilter) matches(al *alert.Alert) bool {
	if !f.all && isSilenced(al) {
		return false
	}
	recent := !al.Last.Before(f.from)
	severe := rankOf(*al) >= slices.Index(severities, f.severity) // -1 without --severity
	return f.involvesService(al) && f.inNamespace(al) && recent && severe
}

// isSilenced reports whether an alert is acknowledged or muted.
func isSilenced(al *alert.Alert) bool {
	d := al.Details
	return d != nil && (!d.Acked.IsZero() || d.Muted.After(time.Now()))
}

func (f *alertFilter) involvesService(al *alert.Alert) bool {
	return slices.ContainsFunc(involvedIn(al), f.selected.Matches)
}

func (f *alertFilter) inNamespace(al *alert.Alert) bool {
	return f.in(append(involvedIn(al), al.Client.Workload, al.Server.Workload)...)
}

// involvedIn returns the services that an alert is about.
func involvedIn(al *alert.Alert) []string {
	services := []string{al.Client.Service, al.Server.Service}
	if al.Details == nil {
		return services
	}
	for _, e := range al.Details.Edges {
		services = append(services, e.Server)
	}
	return append(services, al.Details.Affected...)
}

func (a *app) alerts() *cobra.Command {
	var filter alertFilter
	var follow bool
	cmd := a.Listing(&cobra.Command{
		Use:   "alerts",
		Short: "List blocked calls and unusual traffic",
		Long: `List alerts, one line for each client and behavior, newest last.

To see one alert and what to do about it, run "bulkhead alerts show ID".`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if follow {
				a.RunUntilStopped()
			}
			if err := filter.check(a, cmd); err != nil {
				return err
			}
			if follow {
				return a.followAlerts(cmd, &filter)
			}
			all, err := a.listAlerts(cmd, &filter)
			if err != nil {
				return err
			}
			if a.Output == "name" {
				return cli.PrintList(a.Env, all, all, alertID, nil)
			}
			return cli.Render(a.Env, listOf(a.Platform(), all), PrintAlerts)
		},
	})
	filter.flags(a, cmd)
	cmd.Flags().BoolVar(&filter.all, "all", false, "include acknowledged and muted alerts")
	cmd.Flags().IntVar(&filter.limit, "limit", 0, "maximum number of recent alerts (0 for all)")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "stream new alerts")
	cmd.AddCommand(a.alertShow(), a.alertChange(true), a.alertChange(false), a.alertAck(), a.alertMute(), a.alertQuarantine())
	return a.Everyday(cmd, "also list every alert with its full message, like -o wide")
}

func (a *app) listAlerts(cmd *cobra.Command, f *alertFilter) ([]alert.Alert, error) {
	limit := f.limit
	if !f.all || f.severity != "" || f.service != "" || f.since != "" || a.Namespace() != "" {
		limit = 0 // the limit is applied after filtering
	}
	all, err := a.fetchAlerts(cmd.Context(), f.kind, limit)
	all = slices.DeleteFunc(all, func(al alert.Alert) bool { return !f.matches(&al) })
	if f.limit > 0 && len(all) > f.limit {
		all = all[len(all)-f.limit:]
	}
	return all, err
}

// fetchAlerts returns the alerts that can be decoded, and the first error.
func (a *app) fetchAlerts(ctx context.Context, kind string, limit int) ([]alert.Alert, error) {
	raw, err := a.Client().Alerts(ctx, kind, limit)
	all := make([]alert.Alert, 0, len(raw))
	for _, r := range raw {
		if al, decodeErr := readAlert(r); decodeErr == nil {
			all = append(all, al)
		} else if err == nil {
			err = decodeErr
		}
	}
	return all, err
}

// CountOpen returns the number of IDs that "bulkhead alerts -A" lists.
func CountOpen(ctx context.Context, env *cli.Env) (int, error) {
	all, err := (&app{env}).fetchAlerts(ctx, "", 0)
	return len(incidents(slices.DeleteFunc(all, func(al alert.Alert) bool { return isSilenced(&al) }))), err
}

func alertID(al alert.Alert) string { return al.ID }

// followAlerts prints the newest f.limit alerts that pass the filter, and then each new one. The daemon filters only by
// kind, so the past alerts come from a list. Those that begin the stream cover the time between the two requests.
func (a *app) followAlerts(cmd *cobra.Command, f *alertFilter) (err error) {
	var past []alert.Alert
	if f.limit > 0 {
		if past, err = a.listAlerts(cmd, f); err != nil {
			return err
		}
	}
	for _, al := range past {
		if err := a.printAlertLine(al); err != nil {
			return err
		}
	}
	return a.Client().FollowAlerts(cmd.Context(), f.kind, f.limit, func(raw json.RawMessage) error {
		al, err := readAlert(raw)
		if err != nil || !f.matches(&al) {
			return err
		}
		if slices.ContainsFunc(past, func(printed alert.Alert) bool { return sameNotification(&printed, &al) }) {
			return nil
		}
		return a.printAlertLine(al)
	})
}

func sameNotification(a, b *alert.Alert) bool {
	return a.ID == b.ID && a.Kind == b.Kind && a.Time.Equal(b.Time) && a.Reason == b.Reason
}

func (a *app) printAlertLine(al alert.Alert) error {
	al = withInvokedAdvice(a.Platform(), al)
	if !a.PrintsText() {
		return a.PrintNext(al, nil)
	}
	return cli.RenderPart(a.Env, a.Out, al, printNotification)
}

// withInvokedAdvice returns a copy of an alert whose suggested commands begin as this invocation did.
func withInvokedAdvice(p cli.Platform, al alert.Alert) alert.Alert {
	if al.Details == nil {
		return al
	}
	d := *al.Details
	d.Advice = slices.Clone(d.Advice)
	for i := range d.Advice {
		d.Advice[i].Command = p.Invoked(d.Advice[i].Command)
	}
	al.Details = &d
	return al
}

// readAlert decodes one alert. The API passes alerts as raw JSON, so that the CNI plugin, which imports package api,
// does not depend on package alert.
func readAlert(raw json.RawMessage) (alert.Alert, error) {
	var al alert.Alert
	if err := json.Unmarshal(raw, &al); err != nil {
		return al, fmt.Errorf("decode alert: %w", err)
	}
	return al, nil
}

// partyName names an end by its workload if it has one, because that is the object to investigate.
func partyName(p cli.Platform, end alert.Party) string {
	switch {
	case end.Workload != "":
		return cli.ShownWorkload(p, end.Workload, end.Service)
	case end.Service != "" && end.Addr.IsValid() && end.Service != end.Addr.String():
		return p.End(end.Service) + " " + end.Addr.String()
	case end.Service != "":
		return p.End(end.Service)
	case end.Addr.IsValid():
		return end.Addr.String()
	}
	return ""
}

func alertPort(al alert.Alert) string {
	switch {
	case al.Kind == alert.PortScan && al.Ports > 0:
		return cli.Plural(al.Ports, "port", "ports")
	case al.Protocol == identity.AnyProtocol:
		return ""
	}
	return cli.PortOf(al.Protocol.String(), al.Port)
}

func (a *app) alertIDs(ctx context.Context) []string {
	all, _ := a.fetchAlerts(ctx, "", 0)
	return cli.Names(all, alertID)
}
