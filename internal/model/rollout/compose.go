package rollout

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Labels that Compose sets on containers.
const (
	composeProject   = "com.docker.compose.project"
	composeService   = "com.docker.compose.service"
	composeDependsOn = "com.docker.compose.depends_on" // SERVICE:CONDITION:RESTART,...
	composeFiles     = "com.docker.compose.project.config_files"
	composeDirectory = "com.docker.compose.project.working_dir"
)

// unseenServices are the services of a Compose project that never ran under Bulkhead, such as a migration that ended
// before the installation. Their calls would be denied at the next deployment.
type unseenServices []string

// FindUnseen records the unseen services of each Compose project. read returns the content of a Compose file, or nil.
func (f *Facts) FindUnseen(read func(path string) []byte) {
	byProject := map[string][]api.Workload{}
	for _, w := range f.Workloads {
		if project := w.Labels[composeProject]; project != "" {
			byProject[project] = append(byProject[project], w)
		}
	}
	out := map[string]unseenServices{}
	for project, containers := range byProject {
		starts := declaredServices(containers, read)
		for _, name := range slices.Sorted(maps.Keys(starts)) {
			if starts[name] && !f.hasSeen(project, name, containers) {
				out[project] = append(out[project], name)
			}
		}
	}
	f.unseen = out
}

// declaredServices is like servicesInFiles, and adds the services that a project's containers depend on, because the
// files may not be readable here.
func declaredServices(containers []api.Workload, read func(string) []byte) map[string]bool {
	starts := servicesInFiles(containers[0].Labels, read)
	for _, w := range containers {
		for entry := range strings.SplitSeq(w.Labels[composeDependsOn], ",") {
			name, _, _ := strings.Cut(entry, ":")
			if _, inFiles := starts[name]; name != "" && !inFiles {
				starts[name] = true
			}
		}
	}
	return starts
}

// hasSeen reports whether a service of a project has a container now, or is known from an earlier one.
func (f *Facts) hasSeen(project, name string, containers []api.Workload) bool {
	runs := func(w api.Workload) bool { return w.Labels[composeService] == name }
	m, err := f.directory().Find(project + "/" + name)
	return slices.ContainsFunc(containers, runs) || (err == nil && !m.Services[0].OnlyNamed)
}

// servicesInFiles reports for each service in a project's files whether "up" starts it with a network of its own.
func servicesInFiles(labels map[string]string, read func(string) []byte) map[string]bool {
	starts := map[string]bool{}
	for path := range strings.SplitSeq(labels[composeFiles], ",") {
		if !filepath.IsAbs(path) {
			path = filepath.Join(labels[composeDirectory], path)
		}
		var file struct {
			Services map[string]struct {
				Profiles    []string
				NetworkMode string `json:"network_mode"`
				Scale       any
				Deploy      struct{ Replicas any }
			}
		}
		if yaml.Unmarshal(read(path), &file) != nil {
			continue
		}
		for name, s := range file.Services {
			mode, _, _ := strings.Cut(s.NetworkMode, ":")
			idle := len(s.Profiles) > 0 || fmt.Sprint(s.Scale) == "0" || fmt.Sprint(s.Deploy.Replicas) == "0"
			ownNetwork := !slices.Contains([]string{"host", "none", "service", "container"}, mode)
			if started, known := starts[name]; !known || started { // any one file can exclude a service
				starts[name] = !idle && ownNetwork
			}
		}
	}
	return starts
}

// unseenBlockers returns a blocker if the project of a service has services that were never seen.
func (f *Facts) unseenBlockers(m api.ServiceMode) []Blocker {
	unseen, found := f.unseen[m.Project]
	if !found {
		return nil
	}

	b := Blocker{Risk: RiskJob, Reason: unseen.describe(m.Project) + "; if a container was removed, deploy it as you usually do"}
	for _, name := range unseen {
		start := restarts(identity.Service{Namespace: policy.DefaultNamespace, Name: m.Project + "-" + name}.String(), f.startUnseen(m.Project, name))
		b.Commands, b.Advice = append(b.Commands, start.Commands...), append(b.Advice, start.Advice...)
	}
	return []Blocker{b}
}

// startUnseen returns the commands that let Bulkhead see the start of a Compose service. The service has ended, or runs
// without rules.
func (f *Facts) startUnseen(project, name string) (commands []string) {
	for _, u := range f.unprotected {
		if s, err := identity.ParseService(u.Service); err == nil && directory.IsNamed(s, project, name) {
			commands = append(commands, restart.Command(restart.Container{Restart: u.Restart, Recreation: f.recreation(u.Recreation)}))
		}
	}
	if len(commands) > 0 {
		return commands
	}

	sibling := slices.IndexFunc(f.Workloads, func(w api.Workload) bool { return w.Labels[composeProject] == project })
	labels := map[string]string{composeProject: project, composeService: name}
	return []string{restart.Command(restart.Container{Engine: engineOf(f.Workloads[sibling]), Labels: labels})}
}

// unseenNotes is like unseenBlockers for a service that is enforced already, which gets a note instead.
func (f *Facts) unseenNotes(m api.ServiceMode) []Sentence {
	if unseen, found := f.unseen[m.Project]; found {
		check := Inspect("docker compose config | bulkhead policy simulate -f - -n " + quote.Shell(m.Project))
		return []Sentence{Sayf("%s; check them with: %s", unseen.describe(m.Project), check)}
	}
	return nil
}

func (u unseenServices) describe(project string) string {
	text := fmt.Sprintf("the project %s has services that were never seen, so their calls would be denied unless they have rules: %s", project, List(u))
	return quote.Text(text)
}
