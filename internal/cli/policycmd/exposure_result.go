package policycmd

import (
	"context"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ExposureResult is the result of "exposure".
type ExposureResult struct {
	api.Exposure

	// Named is set if the command named one service, whose permissions and peers are then listed.
	Named *namedExposure `json:"named,omitempty"`

	WithExcess        int        `json:"withExcess"`                  // the number of services that allow calls that were never used
	RestrictedLookups []string   `json:"restrictedLookups,omitempty"` // the services that may look up only some names
	Stopped           []string   `json:"stopped,omitempty"`           // the services that do not run, and are no jobs
	NextSteps         []nextStep `json:"nextSteps,omitempty"`
}

// namedExposure has the findings among the permissions of a service.
type namedExposure struct {
	OutsideClients []outsideHost    `json:"outsideClients,omitempty"`
	OutsideServers []outsideHost    `json:"outsideServers,omitempty"`
	Unused         []api.Permission `json:"unused,omitempty"`
	ProbedPorts    []string         `json:"probedPorts,omitempty"` // that stay open to the processes of a closed node
}

// nextStep is a way to reduce the exposure.
type nextStep struct {
	Step   string          `json:"step"`
	Advice []advice.Advice `json:"advice"`
}

// The values of [nextStep.Step].
const (
	stepForget    = "forget"
	stepNarrow    = "narrow"
	stepLookups   = "lookups"
	stepCloseNode = "close-node"
	stepClose     = "close"
)

func hasExcess(s api.ServiceExposure) bool { return s.Excess > 0 }

func serviceOf(s api.ServiceExposure) string { return s.Service }

func (a *app) exposureResult(ctx context.Context, x api.Exposure, isNamed bool) ExposureResult {
	r := ExposureResult{Exposure: x, Stopped: a.StoppedServices(ctx, cli.Names(x.Services, serviceOf))}
	for _, s := range x.Services {
		if hasExcess(s) {
			r.WithExcess++
		}
		if s.Lookups != nil {
			r.RestrictedLookups = append(r.RestrictedLookups, s.Service)
		}
	}

	if isNamed && len(x.Services) == 1 {
		permissions := x.Services[0].Permissions
		r.Named = &namedExposure{
			OutsideClients: outsideHosts(permissions, policy.Ingress),
			OutsideServers: outsideHosts(permissions, policy.Egress),
			Unused:         slices.DeleteFunc(slices.Clone(permissions), func(p api.Permission) bool { return p.Class != api.ClassExcess }),
		}
		for _, p := range permissions {
			if p.Rule == policy.BuiltInProbe {
				r.Named.ProbedPorts = append(r.Named.ProbedPorts, p.Ports)
			}
		}
	}

	if len(r.Stopped) > 0 && !a.isTeam() {
		forget := command.ForgetFlows(a.Platform().Name(r.Stopped[0]))
		r.NextSteps = append(r.NextSteps, a.nextStep(stepForget, forget, advice.Record, r.Stopped[:1]))
	}
	return r
}

// isTeam reports whether the user cannot reach the daemons, and so must not be advised a command that needs them.
func (a *app) isTeam() bool { return a.Backend != nil && a.Backend.IsTeam() }

func (a *app) nextStep(step string, c command.Command, purpose advice.Purpose, services []string) nextStep {
	return nextStep{step, []advice.Advice{{Command: a.Platform().Invoked(c.String()), Purpose: purpose, Services: services}}}
}

// protectSteps returns the command that removes the excess, or else the optional steps of "protect".
func (a *app) protectSteps(list []api.ServiceExposure, isNamed bool) (steps []nextStep) {
	protect := command.Protect().In(a.Namespace())
	if isNamed {
		protect = command.Protect(cli.Names(cli.Names(list, serviceOf), a.Platform().Name)...)
	} else if a.Namespace() == "" {
		// The command for all namespaces leaves some services out, so it is no remedy for those.
		var all rollout.Options
		all.SelectAll()
		protect = all.Scope
		list = slices.DeleteFunc(slices.Clone(list), func(s api.ServiceExposure) bool { return !all.Selects(s.Service) })
	}
	add := func(step string, c command.Command) {
		steps = append(steps, a.nextStep(step, c, advice.Protect, cli.Names(list, serviceOf)))
	}

	if slices.ContainsFunc(list, hasExcess) {
		add(stepNarrow, protect)
		return steps
	}
	if !a.isTeam() && slices.ContainsFunc(list, func(s api.ServiceExposure) bool { return s.Lookups == nil }) {
		add(stepLookups, protect.Flag("--lookups"))
	}
	if !a.isTeam() && slices.ContainsFunc(list, func(s api.ServiceExposure) bool { return s.OpenToNode }) {
		add(stepCloseNode, protect.Flag("--close-node"))
	}
	// Closing would also restrict an open direction, so protect refuses it if that has calls.
	if !isNamed && len(list) > 0 && !slices.ContainsFunc(list, api.ServiceExposure.HasOpenDirection) {
		add(stepClose, protect.Flag("--close"))
	}
	return steps
}
