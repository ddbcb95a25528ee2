package rollout

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/exposure"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// holdUntried keeps a run from enforcing a service that it only begins to try. That is a service whose narrower policies it
// tries and, if it tries any policy, one that is in mode alert by chance and cannot adopt that mode. Such a run is never the
// last, so this costs no further one. plan has the steps that precede enforcement.
func (r *Run) holdUntried(ctx context.Context, plan *Plan) error {
	if !slices.ContainsFunc(r.Report.Services, func(s *Service) bool { return s.Next == Enforce }) {
		return nil
	}
	narrowed, err := r.servicesToNarrow(ctx)
	if err != nil {
		return err
	}
	tries := len(narrowed) > 0 || slices.ContainsFunc(plan.Steps, (*Step).Tries)

	var byChance []string
	for _, s := range r.Report.Services {
		switch {
		case s.Next != Enforce:
		case slices.Contains(narrowed, s.Name):
			s.untried = true
		case tries && r.Facts.alertsByChance(s.Name):
			s.untried = true
			byChance = append(byChance, s.Name)
		}
	}
	if len(byChance) > 0 {
		plan.Notef("the NetworkPolicies of %s only raise alerts until the next run", r.Facts.list(byChance))
	}
	return nil
}

// servicesToNarrow returns the services for which the answers lead to shadows. An answer that cannot be applied must not
// hold a service back, because a script repeats it in every run.
func (r *Run) servicesToNarrow(ctx context.Context) ([]string, error) {
	if r.Opts.Out != "" { // files have no shadows
		return nil, nil
	}
	narrowed := slices.DeleteFunc(slices.Clone(r.wide), func(w *excessQuestion) bool { return w.Answer == exposure.Keep })
	plan, err := r.planNarrowing(ctx, narrowed)
	if len(plan.Steps) == 0 {
		return nil, err
	}
	return plan.Steps[0].Services, err
}

// nextInAlert returns the next action for a service whose policies are in mode alert.
func (f *Facts) nextInAlert(m api.ServiceMode, o *Options) Action {
	if f.canAdoptMode(m, o) {
		return Try
	}
	return Enforce
}

// canAdoptMode reports whether a run begins to try a service that is in mode alert by chance, by making that mode the service's
// own. That tells the next run from the first. Neither a team nor a file can set such a mode.
func (f *Facts) canAdoptMode(m api.ServiceMode, o *Options) bool {
	return !f.Team && o.Out == "" && m.Response == nil && f.alertsByChance(m.Service)
}

// alertsByChance reports whether nobody has begun to try a service that is in mode alert: it has inherited that mode,
// and has only NetworkPolicies, which its cluster may have ignored so far.
func (f *Facts) alertsByChance(service string) bool {
	ownSources := []string{api.ModeFromService, api.ModeFromAnnotation, api.ModeFromPolicy, api.ModeFromLimit}
	isNative := func(p ActivePolicy) bool { return p.Kind != policy.KindNetworkPolicy }
	return !slices.Contains(ownSources, f.ModeOf(service).Source) && !slices.ContainsFunc(f.Own(service), isNative)
}
