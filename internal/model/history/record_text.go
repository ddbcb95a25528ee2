package history

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
)

var gapReasons = map[string]string{
	api.GapUnrecorded: "no history was recorded",
	api.GapExpired:    "the history has expired",
	api.GapThinned:    "the surplus rows of scans and of workloads with many peers have expired",
	api.GapDown:       "the daemon was down",
	api.GapRestored:   "a backup was restored, so later rows may be missing",
	api.GapKilled:     "the daemon ended before it stored the calls",
	api.GapLost:       "records were lost",
	api.GapFolded:     "too many ports or peers, so some are summed",
	api.GapDisk:       "the disk was full or failed",
	api.GapDamaged:    "a file of the history is damaged or missing",
	api.GapRemoved:    "the history was removed with the node",
	api.GapRefused:    "the receiver of the export refused rows",
	api.GapClock:      "the clock was changed",
}

// DescribeGap returns the place, the period and the reason of a gap.
func DescribeGap(g api.Gap) string {
	place := g.Node
	if g.OtherNodes > 0 {
		place += " and " + count.Of(g.OtherNodes, "other node", "other nodes")
	}
	if subject := cmp.Or(g.Workload, g.Service); subject != "" {
		place = subject + " on " + place
	}
	period := "until " + FormatTime(g.Last)
	if !g.Time.IsZero() {
		period = FormatTime(g.Time) + " to " + FormatTime(g.Last)
	}
	return fmt.Sprintf("%s, %s: %s", place, period, GapReason(g))
}

// GapReason returns why the history has a gap.
func GapReason(g api.Gap) string { return cmp.Or(gapReasons[g.Reason], g.Reason) }

// DescribeChange returns the first edits and the author of a change.
func DescribeChange(c api.RecordedChange) string {
	var edits []string
	for _, e := range c.Edits {
		edits = append(edits, describeEdit(e))
	}
	text := cmp.Or(count.List(edits, maxNamed), c.Cause)
	if c.Who != "" {
		text += ", by " + c.Who
	}
	if c.Message != "" {
		text += " (" + c.Message + ")"
	}
	return text
}

func describeEdit(e api.RecordedEdit) string {
	name := strings.Trim(e.Namespace+"/"+e.Name, "/")
	if r, ok := (ModeChange{Service: name}).response(); ok {
		name = r.Service.String() + " in response to alert " + r.Alert
	}
	switch {
	case e.What == "expired":
		return fmt.Sprintf("a rule of %s %s expired", e.Kind, name)
	case e.Shadow:
		return fmt.Sprintf("%s %s (shadow) %s", e.Kind, name, e.What)
	case e.What != "":
		return fmt.Sprintf("%s %s %s", e.Kind, name, e.What)
	case e.Kind == api.EditSwitch:
		return "emergency switch " + e.After
	case e.Kind == api.EditQuarantine && e.After == "":
		return "quarantine of " + name + " ended"
	case e.Kind == api.EditQuarantine:
		return name + " quarantined"
	}
	return fmt.Sprintf("%s of %s %s → %s", e.Kind, cmp.Or(name, "all services"), cmp.Or(e.Before, api.ModeDefault), cmp.Or(e.After, api.ModeDefault))
}
