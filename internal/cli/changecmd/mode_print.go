package changecmd

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// ModeRow is an element of the list of modes.
type ModeRow struct {
	api.ServiceMode
	Unlisted bool `json:"unlisted,omitempty"` // the text omits it, because the service is gone and has no mode of its own
}

// PrintModes prints the list of modes.
func PrintModes(v cli.View, list []ModeRow) {
	var rows [][]string
	for _, m := range list {
		if !m.Unlisted {
			name := cmp.Or(m.DisplayName, v.Name(cli.ServiceName(m.ServiceMode)), "(default)")
			isolated := strings.Join(m.Isolated, ",")
			warnings := v.Invoked(strings.Join(m.Warnings, "; "))
			rows = append(rows, []string{name, m.Mode, isolated, strconv.Itoa(m.Workloads), origin(m.ServiceMode), warnings})
		}
	}
	v.Table("SERVICE MODE ISOLATED WORKLOADS FROM WARNING", rows)
}

// ModeSet is the result of setting the mode of one name.
type ModeSet struct {
	api.ServiceMode
	Review
	Name    string `json:"name"`              // as the command gave it
	Similar string `json:"similar,omitempty"` // a known service, if the name is unknown and may be a misspelling of it
}

// PrintModeSet prints the mode of one name, after [PrintReview].
func PrintModeSet(v cli.View, m ModeSet) {
	cli.PrintWarnings(v, m.Preview.newWarnings(m.Warnings))
	name := cmp.Or(m.DisplayName, v.Name(cli.ServiceName(m.ServiceMode)), "all services")
	switch {
	case isUndeployed(m.ServiceMode):
		v.Prose("%s: %s; no such service is known yet, so the mode applies once it is deployed", name, cli.Toned(m.Mode))
	case m.Mode == api.ModeDefault && m.Workloads == 0 && m.Service != "*": // a known service has the mode that applies now
		v.Prose("%s: has no mode of its own, and no such service is known", m.Name)
	default:
		workloads := cli.Plural(m.Workloads, "workload", "workloads")
		if m.Unconfirmed > 0 {
			workloads = strconv.Itoa(max(m.Workloads-m.Unconfirmed, 0)) + " of " + workloads
		}
		v.Prose("%s: %s, active in %s", name, cli.Toned(m.Mode), workloads)
	}
	if m.Similar != "" {
		v.Warning("warning  ", "did you mean %s? Its mode is unchanged", m.Similar)
	}
}

func isUndeployed(m api.ServiceMode) bool {
	return m.Life == string(directory.Announced) && m.Workloads == 0
}

// Switched is the result of the emergency switch.
type Switched struct {
	api.ServiceMode
	Answered bool            `json:"answered"` // a daemon took the request, and has passed it to the other nodes
	Advice   []advice.Advice `json:"advice"`
}

// PrintSwitched prints the result of the emergency switch. Unless a daemon has answered, it must use no word of the
// platform, because a frozen daemon would be asked for it.
func PrintSwitched(v cli.View, s Switched) {
	PrintModeSet(v, ModeSet{ServiceMode: s.ServiceMode})
	v.Prose("the emergency switch overrides all declared modes until you run: %s", terminal.Verbatim(commandFor(s.Advice, advice.Enforce)))
	if s.Answered {
		cli.PrintActive(v, s.Nodes)
	}
}
