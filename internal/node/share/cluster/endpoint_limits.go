package cluster

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/attach"
)

// maxEndpointLabels limits the bytes of published labels; a gossip entry has at most 64 KiB.
const maxEndpointLabels = 40 << 10

// limit makes an endpoint acceptable to every version, since receivers reject one that exceeds a limit. It replaces
// invalid characters and drops oversized labels, which policies on other nodes then cannot select.
func (e *endpoint) limit() {
	e.Namespace = cmp.Or(plainText(e.Namespace), "?")
	e.Name = cmp.Or(plainText(e.Name), "?")
	e.Service = plainText(e.Service)
	e.Account = plainText(e.Account)
	budget := maxEndpointLabels
	e.Labels = limitLabels(e.Labels, &budget)
	e.Space = limitLabels(e.Space, &budget)
	for i := range e.Ports {
		e.Ports[i].Name = plainText(e.Ports[i].Name)
	}
}

// plainText truncates a text to the limit of an endpoint's names and replaces control characters and invalid UTF-8 by "?".
func plainText(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	if len(s) > maxLabelText {
		s = strings.ToValidUTF8(s[:maxLabelText], "")
	}
	return s
}

// limitLabels returns the labels that fit, in key order, and subtracts their size from budget.
func limitLabels(labels map[string]string, budget *int) map[string]string {
	out := map[string]string{}
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		v := labels[k]
		size := len(k) + len(v)
		fits := size <= *budget && len(out) < attach.MaxLabels
		if !fits || !validLabelText(k) || !validLabelText(v) {
			continue
		}
		out[k] = v
		*budget -= size
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

func validLabelText(s string) bool { return len(s) <= maxLabelText && utf8.ValidString(s) }
