package netsetup

import (
	"regexp"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/firewall"
)

// maxSignature limits the bytes of a signature, which contains names that a container chooses.
const maxSignature = 200

// atStart ends the signature of a change that a pod makes while it starts.
const atStart = " at start"

// variable matches the parts of a description that differ between the pods of a service: MAC and IP addresses,
// generated interface names, and numbers.
var variable = regexp.MustCompile(`[0-9a-f]*:[0-9a-f:]*:[0-9a-f]*(/\d+)?|[0-9a-f]{6,}\b|\d[\d./]*`)

// signatures describes an event in terms that are equal for all pods of a service. It returns nil for an event that
// must never be learned: a flush, a change of the tables of Bulkhead, or lost events.
func signatures(e firewall.Event) (out []string) {
	switch {
	case e.Kind == firewall.EventBlind, e.Flushed, strings.Contains(e.Tables, firewall.TableName):
	case e.Kind == firewall.EventNftables:
		for table := range strings.Lines(e.Tables) {
			out = append(out, truncate("table "+strings.TrimSpace(table)+" was changed"))
		}
	default:
		out = append(out, truncate(variable.ReplaceAllString(e.What, "*")))
	}
	return out
}

func truncate(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxSignature-len(atStart))], "")
}
