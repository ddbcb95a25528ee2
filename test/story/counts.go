package story

import (
	"fmt"
	"os"
)

// counts are the counters of a story, by name.
type counts map[string]int

// The counters of CPU time, in milliseconds. Speed decides how much the stories find.
const (
	commandCPU = "CPU time of commands"
	daemonCPU  = "CPU time of the last daemons"
)

// The counters of law 11, and of the packets that law 1 sends for changed verdicts.
const (
	changesUnderTraffic = "changes under traffic"
	allowedInFlight     = "allowed exchanges during changes"
	revokedInFlight     = "open connections that were revoked"
	deniedInFlight      = "denied attempts during changes"
	namedGaps           = "streams that a printed risk excused"
	changedVerdicts     = "changed verdicts"
	checkedVerdicts     = "changed verdicts that met a packet before the next step"
)

func milliseconds(p *os.ProcessState) int {
	if p == nil {
		return 0
	}
	return int((p.UserTime() + p.SystemTime()).Milliseconds())
}

func lawCounter(law int) string      { return fmt.Sprint("law ", law) }
func partCounter(name string) string { return "part " + name }

func purposeCounter(purpose string) string { return "advice to " + purpose }
