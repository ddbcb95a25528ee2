package history

import (
	"cmp"
	"fmt"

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
	api.GapFolded:     "too many ports, peers or changes of rules, so some are summed",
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
