package usage

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/telemetry"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// While a reply set is full, responses are recognized by port instead of by peer. byPortAlertRounds is the number of
// consecutive polls in that state that raises an alert. If reclaiming the set succeeds, the state ends before then.
const byPortAlertRounds = 12

// reportFullSets warns about full sets and raises one alert that names the main cause.
func (m *Meter) reportFullSets(sets []firewall.SetFill) {
	sets = slices.DeleteFunc(slices.Clone(sets), func(s firewall.SetFill) bool { return !s.Full() })
	wasFull := m.full
	m.full = len(sets) > 0
	if !m.full {
		m.scope.Warn("sets", "")
		return
	}
	view := m.scope.Index.View()
	var list []string
	for _, s := range sets {
		name := s.Set
		if s.OfMost*10 > s.Elements { // name the busiest address only if it has over a tenth of the elements
			name += fmt.Sprintf(" (at least %d of %d elements for %s)", s.OfMost, s.Elements, addrName(view, s.Most))
		}
		list = append(list, name)
	}
	text := m.scope.String() + ": sets " + strings.Join(list, ", ") +
		" are full: new peers are filtered, but neither reported nor counted"
	if !wasFull {
		client := alert.Party{Service: "world", Addr: sets[0].Most}
		if owner := view.Owner(client.Addr); owner != nil {
			client.Service = owner.Service.String()
			client.Workload = owner.Namespace + "/" + owner.Name
		}
		m.scope.AlertLimit(client, alert.High, policy.Allow, text,
			"find out what fills them: a scan, or a client of very many peers; they drain within a minute after it ends")
	}
	m.scope.Warn("sets", text)
}

// addrName returns an address with its owner, if that is known.
func addrName(view *identity.View, a netip.Addr) string {
	if owner := view.Owner(a); owner != nil {
		return fmt.Sprintf("%s (%s/%s)", a, owner.Namespace, owner.Name)
	}
	return a.String()
}

// checkReplySets measures the sets that packets fill, and reclaims and reports reply sets that overflowed.
func (m *Meter) checkReplySets(ns *firewall.Namespace) {
	passed := m.passed()
	if passed != 0 && passed == m.emptyAt {
		return // no packet has passed since the sets were nearly empty
	}
	sets, err := ns.Fill()
	byPort := false
	m.emptyAt = passed // reset to 0 below unless all sets are nearly empty, so that the next poll reads them again
	for _, s := range sets {
		byPort = byPort || s.ByPort()
		nearlyEmpty := s.Elements*100 <= s.Size
		if byPort || !nearlyEmpty {
			m.emptyAt = 0
		}
	}
	if byPort {
		err = ns.ReclaimReplies()
	}
	if err != nil && !errors.Is(err, firewall.ErrGone) {
		m.scope.NetlinkErrors.Count(telemetry.NetlinkCounters, err)
		m.scope.Log().Warn("reply sets not checked", "err", err)
	}
	m.replyFill.Store(&sets)
	spec := m.scope.Spec()
	filtered := spec.Sides.Egress.Judged() || spec.Sides.Ingress.Judged()
	m.reportByPort(byPort && spec.Mode == policy.Enforce && filtered)
}

func (m *Meter) reportByPort(byPort bool) {
	if !byPort {
		m.byPortRounds = 0
		m.scope.Warn("replies", "")
		return
	}
	text := m.scope.String() + ": a reply set is full, " +
		"so some replies are recognized by port instead of by peer; allowed traffic passes"
	m.scope.Warn("replies", text)
	m.byPortRounds++
	if m.byPortRounds == byPortAlertRounds {
		m.scope.AlertLimit(alert.Party{Service: "node"}, alert.Low, policy.Allow, text,
			"if this load is expected, add replicas or drop CAP_NET_RAW from the container; otherwise look for a scan")
	}
}

// Fill returns the fraction in use of the fullest set whose name has a prefix, at the last reading.
func (m *Meter) Fill(prefix string) float64 {
	return max(fillOf(m.seenFill.Load(), prefix), fillOf(m.replyFill.Load(), prefix))
}

func fillOf(sets *[]firewall.SetFill, prefix string) (fill float64) {
	if sets == nil {
		return 0
	}
	for _, s := range *sets {
		if strings.HasPrefix(s.Set, prefix) && s.Size > 0 {
			fill = max(fill, float64(s.Elements)/float64(s.Size))
		}
	}
	return fill
}
