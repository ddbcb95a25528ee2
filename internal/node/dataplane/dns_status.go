package dataplane

import (
	"context"
	"fmt"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Names lists the names that local workloads learned from DNS responses.
func (dp *Manager) Names(context.Context) ([]api.Name, error) {
	out := []api.Name{}
	for _, w := range dp.all() {
		w.names.mu.Lock()
		entries := w.names.entries
		w.names.mu.Unlock()
		for _, k := range w.names.Known(false) {
			row := api.Name{Workload: w.String(), Name: k.Name, IP: k.Addr.String(), Until: k.Until, InUse: k.Used, LastAnswer: !k.Replaced, Opens: []string{}}
			for _, e := range entries {
				if policy.MatchesName(e.Name, k.Name) {
					row.Opens = append(row.Opens, opensText(e))
				}
			}
			out = append(out, row)
		}
	}
	return out, nil
}

// opensText is what an entry allows: "TCP/443", "UDP/9000-9009", "TCP", "everything".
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

// reportNameErrors reports DNS errors in the status.
func (w *workload) reportNameErrors(l *dnsReader) {
	text := ""
	if l != nil {
		w.names.load.Store(l.Load())
		s := l.Stats()
		if s.Unseen > l.unseen {
			text = fmt.Sprintf("%s: %d DNS answers came from inside its own namespace, and were ignored", w, s.Unseen)
		}
		if n := s.Failed - l.failed; n > 0 && text == "" {
			text = fmt.Sprintf("%s: names of %d DNS answers could not be applied", w, n)
		}
		l.unseen, l.failed = s.Unseen, s.Failed
	}
	if n := w.names.Stats(); text == "" && n.Refused > w.names.refused {
		text = fmt.Sprintf("%s: %d addresses stay denied although policy allows their names: the limit is reached and all other addresses are in use", w, n.Refused-w.names.refused)
	}
	w.names.refused = w.names.Stats().Refused
	w.dp.health.Warn("names "+w.id, text)
}
