package netsetup

import (
	"regexp"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/internal/kernel/watch"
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
		return nil
	case e.Kind == firewall.EventNftables:
		for table := range strings.Lines(e.Tables) {
			out = append(out, truncate("table "+strings.TrimSpace(table)+" was changed"))
		}
	default:
		out = append(out, truncate(variable.ReplaceAllString(storedForm(e.Detail), "*")))
	}
	return out
}

// storedForms are the signatures of actions, before their variable parts are masked. Nodes store and exchange them, so
// they must keep their bytes when the message of an event is reworded.
var storedForms = map[watch.Action]string{
	watch.LinkAdded:     "interface {link} was added",
	watch.LinkGone:      "interface {link} is gone: deleted, or moved to another namespace",
	watch.LinkRenamed:   "interface {link} was renamed to {to}",
	watch.MACChanged:    "the MAC address of interface {link} was changed from {from} to {to}",
	watch.LinkEnslaved:  "interface {link} was made a port of {to}",
	watch.XDPAttached:   "an XDP program was put on interface {link}",
	watch.AddressAdded:  "address {prefix} was added to interface {link}",
	watch.RuleAdded:     "a rule of routing was added (priority *, table *)",
	watch.FilterAdded:   "a filter of traffic control ({name}) was added to interface {link}",
	watch.QdiscAdded:    "the qdisc {name} was added to interface {link}",
	watch.BPFAttached:   "a BPF program ({name}, number *) was put on interface {link}",
	watch.SysctlChanged: "sysctl {name} was changed from {from} to {to}",
}

func storedForm(d watch.Detail) string {
	form := storedForms[d.Action]
	if d.Action == watch.RouteAdded {
		form = routeForm(d)
	}
	fields := strings.NewReplacer("{link}", d.Link, "{name}", d.Name, "{from}", d.From, "{to}", d.To,
		"{prefix}", d.Prefix.String(), "{via}", d.Via.String())
	return fields.Replace(form)
}

func routeForm(d watch.Detail) string {
	form := "a route to {prefix}"
	if d.Prefix.Bits() == 0 {
		form = "a default route"
	}
	if d.Via.IsValid() {
		form += " via {via}"
	}
	if d.Link != "" {
		form += " on interface {link}"
	}
	if d.Table != 0 {
		form += " (table *)"
	}
	return form + " was added"
}

func truncate(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxSignature-len(atStart))], "")
}
