package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/count"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxRenamed limits the services that a [Rename] names.
const maxRenamed = 10

// Rename describes running services of Compose without protection that seem to replace protected ones. Compose derives
// the name of a project from its folder, so a rename can be an accident.
type Rename struct {
	Workload *identity.Workload // one of the open services
	Services []identity.Service // all of them
	Reason   string
	Advice   string
}

// composeService is a service of a Compose project.
type composeService struct {
	workload  *identity.Workload // a stand-in if it does not run
	began     time.Time
	runs      bool
	protected bool
	decided   bool // a command has set its mode
}

// composeProject has the services of a project, by their names in it.
type composeProject map[string]composeService

// Renames finds the projects and services that have replaced protected ones and are open. Setting the mode of a service
// ends its report.
func (s *State) Renames(now time.Time) (out []Rename) {
	projects := s.composeProjects(now)
	names := slices.Sorted(maps.Keys(projects))
	words := directory.Words{}
	if len(names) > 0 {
		words = directory.WordsOf(s.View)
	}
	for _, name := range names {
		out = append(out, projects[name].renamedServices(words)...)
		for _, former := range names {
			if r, found := renamedProject(former, name, projects, words); found {
				out = append(out, r)
				break
			}
		}
	}
	return out[:min(len(out), MaxReported)]
}

func composeName(w *identity.Workload) string {
	return cmp.Or(w.Labels["com.docker.compose.service"], w.Labels["io.podman.compose.service"])
}

func (s *State) composeProjects(now time.Time) map[string]composeProject {
	if !slices.ContainsFunc(s.View.Workloads, func(w *identity.Workload) bool { return composeName(w) != "" }) {
		return nil
	}
	projects := map[string]composeProject{}
	for i, w := range slices.Concat(s.View.Workloads, s.View.Past(now)) {
		project, name, r := directory.Project(w.Labels), composeName(w), s.View.Remembered(w.Service)
		if project == "" || name == "" || r == nil || r.Runs || w.HostNetwork || directory.IsComposeRun(w.Labels) {
			continue
		}
		if projects[project] == nil {
			projects[project] = composeProject{}
		}
		if projects[project][name].workload != nil && !w.Local { // a local replica takes precedence
			continue
		}
		hasPolicy := len(s.Policies.Set.About(w, policy.Ingress))+len(s.Policies.Set.About(w, policy.Egress)) > 0
		projects[project][name] = composeService{
			workload:  w,
			began:     r.LabelsSince,
			runs:      i < len(s.View.Workloads),
			protected: hasPolicy && s.Enforces(w),
			decided:   s.Modes.isNamed(w.Service),
		}
	}
	return projects
}

// replaces reports whether a service is open, and newer than a protected one that has stopped.
func (c composeService) replaces(former composeService) bool {
	return c.runs && !c.protected && !c.decided && former.protected && !former.runs && c.began.After(former.began)
}

// renamedProject compares two projects. The former one must have stopped, and most of its services must have namesakes,
// because a name such as db is common.
func renamedProject(former, current string, projects map[string]composeProject, words directory.Words) (r Rename, found bool) {
	var open []string
	namesakes := 0
	for _, name := range slices.Sorted(maps.Keys(projects[former])) {
		before := projects[former][name]
		if before.runs {
			return r, false
		}
		if now, exists := projects[current][name]; exists {
			namesakes++
			if now.replaces(before) {
				open = append(open, words.Service(now.workload.Service))
				r.Services = append(r.Services, now.workload.Service)
				r.Workload = cmp.Or(r.Workload, now.workload)
			}
		}
	}
	if len(open) == 0 || 2*namesakes <= min(len(projects[former]), len(projects[current])) {
		return r, false
	}

	r.Reason = fmt.Sprintf("project %s has the services of the protected project %s, which has stopped, but no policy is enforced for %s",
		current, former, count.List(open, maxRenamed))
	r.Advice = fmt.Sprintf("if it is meant to be open: %s; if it was renamed, carry the policies over: %s",
		command.NamespaceMode(current, policy.Learn.String()), command.CarryPolicies(former, current))
	return r, true
}

// renamedServices finds the services that may replace another one of their project.
func (p composeProject) renamedServices(words directory.Words) (out []Rename) {
	names := slices.Sorted(maps.Keys(p))
	for _, name := range names {
		var former []string
		for _, other := range names {
			if p[name].replaces(p[other]) {
				former = append(former, words.Service(p[other].workload.Service))
			}
		}
		if len(former) == 0 {
			continue
		}
		service := words.Service(p[name].workload.Service)
		out = append(out, Rename{
			Workload: p[name].workload,
			Services: []identity.Service{p[name].workload.Service},
			Reason: fmt.Sprintf("no policy is enforced for %s, which is newer than the protected %s, which has stopped",
				service, count.List(former, maxRenamed)),
			Advice: fmt.Sprintf("if it is meant to be open: %s; if it was %s, carry the policies over: %s",
				command.Mode(service, policy.Learn.String()), former[0], command.CarryPolicies(former[0], service)),
		})
	}
	return out
}
