package identity

import (
	"regexp"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// maxNamesakes limits the services that are indexed for one result of [Remembered.stem].
const maxNamesakes = 64

var (
	// counterPart matches a part of a name that is a number or a short hash.
	counterPart = regexp.MustCompile(`^([0-9]+|[0-9a-f]{6,})$`)
	// counterSuffix matches the number of a part such as build17. One digit, as in shard1, is rather a person's choice.
	counterSuffix = regexp.MustCompile(`[0-9]{2,}$`)
	// timePart matches a part of a name that is a date with a time, such as 20260102T030405.
	timePart = regexp.MustCompile(`(?i)^[0-9]+t[0-9]+z?$`)
	// scheduledJob matches the end of the name of a CronJob's Job.
	scheduledJob = regexp.MustCompile(`-[0-9]{8}$|-manual`)
)

// RunOf returns the job of which a service is a single run, or "".
//
// That is certain for a run that an earlier release stored as a service. Otherwise only names suggest it: another service
// has the same name apart from numbers and hashes, and one of the two has ended. Such services stay apart, because the
// number may be that of a customer. Within a project, one of them must also run, because all services of a project stop together.
func (v *View) RunOf(s Service) (job string, certain bool) {
	r := v.Remembered(s)
	if r == nil {
		return "", false
	}
	if r.Successor != "" {
		if slices.ContainsFunc(r.Varying, naming.LauncherKey.MatchString) { // several runs had this name, and more will
			return "", false
		}
		return r.Successor, true
	}

	stem := r.stem()
	namesakes := v.registry.namesakes(Service{s.Namespace, stem})
	hasEnded := slices.ContainsFunc(namesakes, func(o Service) bool { return !v.isRunning(o) }) || !v.isRunning(s)
	projectIsDown := naming.Project(r.Labels) != "" && !slices.ContainsFunc(namesakes, v.isRunning) && !v.isRunning(s)
	if len(namesakes) < 2 || !hasEnded || projectIsDown {
		return "", false
	}
	return stem, false
}

func (v *View) isRunning(s Service) bool {
	return slices.ContainsFunc(v.WithServiceLabel(LabelValue(s.Name)), func(w *Workload) bool { return w.Service == s && w.IsRunning() })
}

// stem returns the name of a service without numbers and hashes. It is empty if the name has none, or is known to last.
func (r *Remembered) stem() string {
	if !strings.ContainsAny(r.Name, "0123456789") || r.nameLasts() {
		return ""
	}
	if project := naming.Project(r.Labels); project != "" && strings.HasPrefix(r.Name, project) {
		return stemInProject(project, r.Name[len(project):])
	}
	var kept []string
	parts := strings.FieldsFunc(naming.UUIDPart.ReplaceAllString(r.Name, "-0"), naming.IsSeparator)
	for _, part := range parts {
		if !naming.IsGenerated(part) && !counterPart.MatchString(part) {
			kept = append(kept, naming.Strip(counterSuffix, part))
		}
	}
	if slices.Equal(kept, parts) {
		return ""
	}
	return strings.Join(kept, "-")
}

// stemInProject is like [Remembered.stem] for the rest of a name that begins with a project. Deployment tools such as
// Coolify keep the project, and put a number or a time into the name of the service.
func stemInProject(project, rest string) string {
	var kept []string
	parts := strings.FieldsFunc(naming.UUIDPart.ReplaceAllString(rest, "-0"), naming.IsSeparator)
	for _, part := range parts {
		if !counterPart.MatchString(part) && !timePart.MatchString(part) {
			kept = append(kept, naming.Strip(counterSuffix, part))
		}
	}
	if slices.Equal(kept, parts) {
		return ""
	}
	return strings.Join(append([]string{project}, kept...), "-")
}

// nameLasts reports whether a controller, a label or an earlier run shows that later workloads get the service's name too.
func (r *Remembered) nameLasts() bool {
	if r.Labels[ServiceNameLabel] != "" || r.Application().Name == r.Name || naming.RunnerService.MatchString(r.Name) {
		return true
	}
	if naming.Project(r.Labels) != "" { // its labels only repeat what the file of this deployment says
		return false
	}
	l := r.PortableLabels()
	return naming.HasControllerLabels(l) || l["job-name"] == varies || scheduledJob.MatchString(naming.JobName(l))
}

func (m *registry) namesakes(stem Service) []Service {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Clone(m.byStem[stem])
}

func (m *registry) indexStemLocked(r *Remembered) {
	if key := (Service{r.Namespace, r.stem()}); key.Name != "" && len(m.byStem[key]) < maxNamesakes {
		m.byStem[key] = append(m.byStem[key], r.Service())
	}
}

func (m *registry) unindexStemLocked(r *Remembered) {
	key := Service{r.Namespace, r.stem()}
	m.byStem[key] = slices.DeleteFunc(m.byStem[key], func(s Service) bool { return s == r.Service() })
	if len(m.byStem[key]) == 0 {
		delete(m.byStem, key)
	}
}
