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

func milliseconds(p *os.ProcessState) int {
	if p == nil {
		return 0
	}
	return int((p.UserTime() + p.SystemTime()).Milliseconds())
}

func lawCounter(law int) string      { return fmt.Sprint("law ", law) }
func partCounter(name string) string { return "part " + name }
