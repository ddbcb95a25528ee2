package webhook

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/apirow"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/impact"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/node/share/kubesync"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/kube/live"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// The API server drops warnings beyond 4,096 characters, so the most important come first and lists are limited.
const (
	maxDenials = 10
	maxOthers  = 4
	maxLength  = 256 // characters of one warning
)

const previewHint = "for a full preview, run: kubectl bulkhead policy diff -f FILE"

// warnings previews a change.
func (w *Webhook) warnings(ctx context.Context, c *request) []string {
	if c.route != nil {
		return w.routeWarnings(ctx, c.route)
	}
	if c.object.Kind == live.Namespaces && c.operation == admissionv1.Create {
		return invalidModes(c.object)
	}
	p := change.New(w.desired.Snapshot(), w.desired.ExpiryNow())
	shadow := w.plan(&p, c)
	if err := p.Finish(); err != nil {
		return []string{"Bulkhead could not activate this change: " + err.Error()}
	}
	notes := limited(p.Result.Warnings, maxOthers, "warnings")
	p.Result.Warnings = nil
	if shadow {
		promoted := p.Promoting(state.PolicyRef{Key: c.key(), Shadow: true})
		return append(notes, w.effects(ctx, c, promoted, "once promoted, would")...)
	}
	return append(notes, w.effects(ctx, c, &p, "would")...)
}

// invalidModes checks a new Namespace without using the state of the cluster. The API server reports that an object
// exists only after admission, so whoever may create a Namespace could otherwise read the edges of any other.
func invalidModes(o *live.Object) (warnings []string) {
	for _, service := range slices.Sorted(maps.Keys(o.Modes)) {
		if _, err := policy.ParseMode(o.Modes[service]); err != nil {
			warnings = append(warnings, fmt.Sprintf("%s: %v; it is ignored", kube.ModeLabelName(service), err))
		}
	}
	return limited(warnings, maxOthers, "invalid modes")
}

// plan writes a change into a plan and reports whether it stores a shadow.
func (w *Webhook) plan(p *change.Plan, c *request) (shadow bool) {
	o := c.object
	switch {
	case o.Kind == live.Namespaces:
		p.ProposeLabels(o.Name, o.Modes, w.desired.PlanOptions())
	case c.operation == admissionv1.Delete:
		p.DeleteObject(c.key())
	default:
		parsed, usable, problem := kubesync.ReadPolicy(o)
		if problem != nil {
			p.Result.Warnings = append(p.Result.Warnings, problem.Error())
		}
		if usable {
			p.PutObject(parsed)
			return parsed.Shadow
		}
	}
	return false
}

// effects describes what a plan does to the edges that the author of a change may see. It omits the deciding rules and
// the causes of an incomplete preview, which can name objects of other namespaces. would is the phrase that precedes
// "deny" or "allow" in each warning.
func (w *Webhook) effects(ctx context.Context, c *request, p *change.Plan, would string) []string {
	if len(p.Result.Modes) == 0 && !slices.ContainsFunc(p.Diff, hasEffect) {
		return nil
	}
	affected, nearby := w.query.AffectedNodes(p)
	survey, current := w.surveys.recent(ctx, affected, nearby)
	return w.describe(c, p, survey, current, would)
}

// hasEffect reports whether more changes than the labels and annotations of other tools, such as the version of a chart.
func hasEffect(x state.PolicyChange) bool {
	if x.Before == nil || x.After == nil || x.Before.From != x.After.From {
		return true
	}
	essence := func(p *state.Policy) []any {
		ours := maps.Collect(maps.All(p.Annotations))
		maps.Copy(ours, p.Labels)
		maps.DeleteFunc(ours, func(key, _ string) bool { return !strings.Contains(key, "bulkhead.dev/") })
		return []any{p.Spec, ours}
	}
	return !reflect.DeepEqual(essence(x.Before), essence(x.After))
}

// describe is [Webhook.effects] for a given survey, which may not be current.
func (w *Webhook) describe(c *request, p *change.Plan, survey *impact.Evidence, current bool, would string) []string {
	evidence := w.query.Evidence(survey)
	evidence.HidesNodes = true
	shown := impact.Of(p, evidence, c.namespace())

	var out []string
	switch {
	case !current:
		out = append(out, "this preview is incomplete: some nodes did not report their recent connections in time; "+previewHint)
	case len(shown.Incomplete) > 0:
		out = append(out, "this preview is incomplete: the connections of some nodes are not fully known; "+previewHint)
	}

	// The other unintended consequences lead the lists that follow.
	var others []string
	for _, x := range impact.Unlisted(impact.Mark(&shown, c.asRequest(), evidence.View)) {
		others = append(others, would+" also "+x.Text)
	}
	out = append(out, limited(others, maxOthers, "consequences")...)

	newDenials := slices.DeleteFunc(shown.Denies, func(r api.PreviewRow) bool { return r.Already })
	denied := w.edges(shown.Breaks, would+" deny %s")
	denied = append(denied, w.edges(newDenials, would+" deny %s in mode enforce")...)
	allowed := w.edges(shown.Opens, would+" allow %s")
	out = append(out, limited(denied, maxDenials, "denied calls")...)
	out = append(out, limited(shown.Risks, maxOthers, "risks")...)
	out = append(out, limited(shown.Warnings, maxOthers, "warnings")...)
	return append(out, limited(allowed, maxOthers, "allowed calls")...)
}

// asRequest returns a request with the same intent. A Namespace states modes, and any other object a policy.
func (c *request) asRequest() api.ApplyRequest {
	if c.object.Kind == live.Namespaces {
		return api.ApplyRequest{ModeLabels: []api.ModeLabel{{Namespace: c.object.Name}}}
	}
	return api.ApplyRequest{}
}

// edges describes rows, the busiest first.
func (w *Webhook) edges(rows []api.PreviewRow, format string) []string {
	slices.SortStableFunc(rows, func(a, b api.PreviewRow) int { return cmp.Compare(b.Count, a.Count) })
	out := make([]string, len(rows))
	for i, r := range rows {
		if len(r.Names) > 0 {
			r.Server = r.Names[0]
		}
		age := max(w.now().Sub(r.Last), 0).Round(time.Second)
		count := connections(cmp.Or(r.Count, r.Denied))
		edge := fmt.Sprintf("%s (%s, last seen %s ago)", apirow.NameOfRow(&r.Edge), count, duration.HumanDuration(age))
		out[i] = fmt.Sprintf(format, edge)
	}
	return out
}

// connections formats a count as "4,112 connections".
func connections(n uint64) string {
	if n == 1 {
		return "1 connection"
	}
	digits := strconv.FormatUint(n, 10)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits + " connections"
}

// limited replaces the lines beyond limit with one that counts them, unless that would replace a single line.
func limited(lines []string, limit int, noun string) []string {
	if len(lines) <= limit+1 {
		return slices.Clip(lines)
	}
	return append(lines[:limit:limit], fmt.Sprintf("and %d more %s; %s", len(lines)-limit, noun, previewHint))
}

// printable escapes and shortens warnings. The API server discards one that has a control character.
func printable(warnings []string) []string {
	for i, text := range warnings {
		runes := []rune(quote.Text(strings.ReplaceAll(text, "\n", "; ")))
		if len(runes) > maxLength {
			runes = append(runes[:maxLength-1], '…')
		}
		warnings[i] = string(runes)
	}
	return warnings
}
