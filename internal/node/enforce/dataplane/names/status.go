package names

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/dnsgate"
	"github.com/bulkhead-firewall/bulkhead/internal/firewall/ruleset"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Rows lists the names for the API.
func (t *Tracker) Rows() (out []api.Name) {
	t.mu.Lock()
	entries := t.entries
	t.mu.Unlock()
	denied := t.scope.Spec().Sides.Egress.Denied
	for _, k := range t.known.Known(false) {
		row := api.Name{
			Workload:   t.scope.String(),
			Name:       k.Name,
			IP:         k.Addr.String(),
			Until:      k.Until,
			InUse:      k.Used,
			LastAnswer: !k.Replaced,
			Opens:      []string{},
		}
		if me := t.scope.Identity(); me != nil {
			row.Service = me.Service.String()
		}
		for _, e := range entries {
			if policy.MatchesName(e.Name, k.Name) && !isDenied(denied, k.Addr, e) {
				row.Opens = append(row.Opens, opensText(e))
			}
		}
		out = append(out, row)
	}
	return out
}

// isDenied reports whether a Deny rule takes all ports of an entry from an address.
func isDenied(denied policy.List, a netip.Addr, e policy.NameEntry) bool {
	for d := range denied.Around(a) {
		covers := d.Protocol == e.Protocol && d.Port <= e.Port && e.EndPort <= d.EndPort
		if d.EndProtocol != 0 {
			covers = e.Protocol != identity.AnyProtocol && d.Protocol <= e.Protocol && e.Protocol <= d.EndProtocol
		} else if d.Protocol == identity.AnyProtocol {
			covers = true
		}
		if covers {
			return true
		}
	}
	return false
}

// opensText describes the ports of an entry: "TCP/443", "UDP/9000-9009", "TCP", "everything".
func opensText(e policy.NameEntry) string {
	text := flow.PortName(e.Protocol, e.Port)
	switch {
	case e.Protocol == 0:
		return "everything"
	case e.Port == 0 && e.EndPort == 65535:
		return e.Protocol.String()
	case e.EndPort > e.Port:
		return fmt.Sprintf("%s-%d", text, e.EndPort)
	}
	return text
}

// Fill returns the fractions in use of the name table and of the response queue. It never waits for the kernel.
func (t *Tracker) Fill() (table, queue float64) {
	queue, _ = t.load.Load().(float64)
	return t.known.Fill(), queue
}

// Backlog returns for how long DNS responses have been waiting for the daemon without a break.
func (t *Tracker) Backlog() time.Duration {
	if a := t.answers.Load(); a != nil {
		return dnsgate.Backlog(a)
	}
	return 0
}

// reportErrors sets or clears the status warning about names.
func (t *Tracker) reportErrors() {
	text := ""
	if r := t.reader; r != nil {
		t.load.Store(r.Load())
		s := r.Stats()
		if s.Unseen > r.unseen {
			text = fmt.Sprintf("%s: %d DNS answers came from inside its own namespace, and were ignored", t.scope, s.Unseen)
		}
		if n := s.Failed - r.failed; n > 0 && text == "" {
			text = fmt.Sprintf("%s: names of %d DNS answers could not be applied", t.scope, n)
		}
		if !r.cfg.Hear && s.Overruns > r.overruns || t.Backlog() > ruleset.MaxAnswerWait { // a full log also leaves responses unseen
			text = fmt.Sprintf("%s: the daemon is behind with its DNS answers, so new addresses of allowed names may be denied; "+
				"give bulkheadd more CPU, or let the workload cache its lookups", t.scope)
		}
		r.overruns = s.Overruns
		r.unseen = s.Unseen
		r.failed = s.Failed
	}
	refused := t.known.Stats().Refused
	if text == "" && refused > t.refused {
		text = fmt.Sprintf("%s: %d addresses stay denied although policy allows their names: "+
			"the limit is reached and all other addresses are in use", t.scope, refused-t.refused)
	}
	t.refused = refused
	t.scope.Warn("names", text)
}
