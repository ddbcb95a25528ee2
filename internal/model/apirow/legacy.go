package apirow

import (
	"regexp"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// This file parses the status of daemons up to v0.4.0, which lacks the typed fields.

var (
	// interfaceWarning matches a warning about the interfaces of one or several workloads.
	interfaceWarning = regexp.MustCompile(`^(?:\S+: |\d+ workloads, such as )?(\S+/\S+): (interface .*)$`)
	hostEnd          = regexp.MustCompile(` on \S+ takes its frames`)
)

// legacyWarning derives the details of a warning from its text.
func legacyWarning(text string) api.Warning {
	if strings.HasPrefix(text, "this kernel") {
		return api.Warning{Text: text, Kind: api.WarningKernel}
	}
	m := interfaceWarning.FindStringSubmatch(text)
	if m == nil {
		return api.Warning{Text: text}
	}
	w := api.Warning{Text: text, Kind: api.WarningInterface, Workload: m[1], Reason: legacyCause(m[2])}
	if strings.Contains(text, "virtual machine") {
		w.Kind = api.WarningMachine
	}
	return w
}

// legacyCause removes the name of the host's interface from the reason for a missing guard.
func legacyCause(text string) string {
	return hostEnd.ReplaceAllString(text, " on the host's end takes its frames")
}
