package rollout

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// NoteOpen names what the enforced policies of a run leave open, in a few words each. It adds notes with the commands
// that restrict it, because no run takes an optional step by itself.
func (r *Run) NoteOpen() (open []string) {
	words := r.Facts.Words
	add := func(part string, flag Action, format string, services []string) {
		if len(services) == 0 {
			return
		}
		open = append(open, part)
		if !r.Facts.Team { // both steps need the daemons
			restrict := r.Facts.Suggest(advice.Protect, r.Opts.Scope.Flag("--"+string(flag)).Out(r.Opts.Out), r.covered()...)
			r.Report.Detailf(format+"; to restrict that: %s", r.Facts.list(services), restrict)
		}
	}

	for _, d := range directions {
		var names []string
		for _, s := range r.Report.Services {
			if x := r.exposures[s.Name]; s.Stage == Enforced && x != nil && !exposure.Side(x, d).Isolated {
				names = append(names, s.Name)
			}
		}
		if len(names) > 0 {
			open = append(open, "all calls "+toOrFrom(d.String())+" "+r.Facts.list(names))
		}
	}

	var anyClient, anyName []string
	for _, s := range r.Report.Services {
		x := r.exposures[s.Name]
		if s.Stage != Enforced || x == nil {
			continue
		}
		if x.Ingress.Isolated && x.Restrictions != nil && x.Restrictions.OpenToAll() {
			anyClient = append(anyClient, s.Name)
		}
		if x.Lookups == nil {
			anyName = append(anyName, s.Name)
		}
	}
	add("DNS lookups", RestrictLookups, "DNS stays open for %s, so data can leave in the names of lookups", anyName)
	add(words.Choose("calls from a pod's node", "calls from this host"), CloseNode, "containers on the host network reach every port of %s", r.openToNode())
	if len(anyClient) > 0 {
		open = append(open, "some ports of "+r.Facts.list(anyClient)+" (to every "+words.Pod()+" or address)")
	}

	switch onHost := r.onHostNetwork(); {
	case len(onHost) == 0:
	case r.Opts.All && r.Opts.Kubernetes: // every cluster has some, such as Bulkhead's own
		open = append(open, "pods on the host network")
		r.Report.Detailf("no policy applies to %s, on the host network", List(onHost))
	default:
		open = append(open, List(onHost)+" (on the host network)")
	}
	isLeftOut := func(m api.ServiceMode) bool { return !r.Opts.Selects(m.Service) && m.Mode != enforceMode }
	if r.Opts.All && slices.ContainsFunc(r.Facts.Modes, isLeftOut) {
		open = append(open, systemNamespace)
		system := r.withinApplication(systemNamespace)
		r.Report.Detailf("%s is left out; to protect it: %s", systemNamespace, r.Facts.Suggest(advice.Protect, system.Opts.Scope, system.covered()...))
	}
	if r.noteFutureServices() {
		open = append(open, "services that you add later")
	}
	return open
}

// onHostNetwork names the services and containers of the run to which no policy applies.
func (r *Run) onHostNetwork() (names []string) {
	if len(r.Report.onHost) > 0 || !r.Opts.All || r.Opts.Kubernetes {
		return r.Report.onHost
	}
	for _, u := range r.Facts.unprotected {
		if u.HostNetwork {
			names = append(names, quote.Text(u.Name))
		}
	}
	return names
}

// noteFutureServices reports whether a new service would be open, and notes why.
func (r *Run) noteFutureServices() bool {
	keptOpen := r.keptOpenBy()
	for _, name := range keptOpen {
		note := Sayf("%s keeps future services open too; closing the %s does not change that", name, r.Facts.Words.Namespace())
		if r.Opts.Close { // it is why the run is not done
			r.Report.Notef("%s", note)
		} else {
			r.Report.Remark(nil, note)
		}
	}

	var names []string
	mayBreak := false // closing also restricts the open directions of the present services
	for _, part := range r.closable() {
		name := part.Opts.Namespace
		if !slices.ContainsFunc(r.Report.Steps, func(s *Step) bool { return s.Application == name }) {
			names = append(names, name)
			mayBreak = mayBreak || slices.ContainsFunc(part.Report.Services, r.hasOpenDirection)
		}
	}
	switch {
	case len(names) == 0 || r.Opts.Close:
	case mayBreak || (r.Facts.Team && !r.Facts.CarriesModes()):
		r.Report.Detailf("future services of %s are open", List(names))
	default:
		r.Report.Detailf("future services of %s are open; to restrict them: %s", List(names), r.Again(r.Command().Flag("--close")))
	}
	return len(names)+len(keptOpen) > 0
}

func (r *Run) hasOpenDirection(s *Service) bool {
	x := r.exposures[s.Name]
	return s.Stage == Enforced && (x == nil || x.HasOpenDirection())
}
