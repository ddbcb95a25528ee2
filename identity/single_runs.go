package identity

import (
	"regexp"
	"slices"
	"strings"
)

// maxNamesakes limits the services that are indexed for one result of [Remembered.stem].
const maxNamesakes = 64

var (
	// counterPart matches a part of a name that is a number or a short hash.
	counterPart = regexp.MustCompile(`^([0-9]+|[0-9a-f]{6,})$`)
	// counterSuffix matches the number of a part such as build17. One digit, as in shard1, is rather a person's choice.
	counterSuffix = regexp.MustCompile(`[0-9]{2,}$`)
	// scheduledJob matches the end of the name of a CronJob's Job.
	scheduledJob = regexp.MustCompile(`-[0-9]{8}$|-manual`)
)

// RunOf returns the job of which a service is a single run, or "".
//
// That is certain for a run that an earlier release stored as a service. Otherwise only names suggest it: another service
// has the same name apart from numbers and hashes, and one of the two has ended. Such services stay apart, because the
// number may be that of a customer.
func (v *View) RunOf(s Service) (job string, certain bool) {
	r := v.Remembered(s)
	if r == nil {
		return "", false
	}
	if r.Successor != "" {
		if slices.ContainsFunc(r.Varying, launcherKey.MatchString) { // several runs had this name, and more will
			return "", false
		}
		return r.Successor, true
	}

	stem := r.stem()
	namesakes := v.registry.namesakes(Service{s.Namespace, stem})
	if len(namesakes) < 2 || v.isRunning(s) && !slices.ContainsFunc(namesakes, func(o Service) bool { return !v.isRunning(o) }) {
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
	var kept []string
	parts := strings.FieldsFunc(uuidPart.ReplaceAllString(r.Name, "-0"), isSeparator)
	for _, part := range parts {
		if !isGenerated(part) && !counterPart.MatchString(part) {
			kept = append(kept, strip(counterSuffix, part))
		}
	}
	if slices.Equal(kept, parts) {
		return ""
	}
	return strings.Join(kept, "-")
}

// nameLasts reports whether a controller, a label or an earlier run shows that later workloads get the service's name too.
func (r *Remembered) nameLasts() bool {
	if r.Labels[ServiceNameLabel] != "" || r.Application().Name == r.Name || runnerService.MatchString(r.Name) {
		return true
	}
	l := r.PortableLabels()
	return hasControllerLabels(l) || l["job-name"] == varies || scheduledJob.MatchString(jobName(l))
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
