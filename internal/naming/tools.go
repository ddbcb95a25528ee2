package naming

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// The labels with which tools name the containers that they start.
const (
	composePrefix  = "com.docker.compose."
	composeProject = composePrefix + "project"
	composeService = composePrefix + "service"
	composeVersion = composePrefix + "version"
	podmanPrefix   = "io.podman.compose."
	swarmPrefix    = "com.docker.swarm."
	stackPrefix    = "com.docker.stack."
	nomadPrefix    = "com.hashicorp.nomad."
)

// reservedPrefixes begin the keys of the labels that only the creator of a container may set.
var reservedPrefixes = []string{"bulkhead.dev/", composePrefix, podmanPrefix, swarmPrefix, stackPrefix, nomadPrefix}

func isReserved(key string) bool {
	return IsControllerLabel(key) || slices.ContainsFunc(reservedPrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}

// IsToolLabel reports whether an orchestrator or Compose sets the label with this key.
func IsToolLabel(key string) bool { return isReserved(key) && !strings.HasPrefix(key, "bulkhead.dev/") }

// BuildLabels are those that "docker compose build" writes into an image.
var BuildLabels = []string{composeProject, composeService, composeVersion}

// composeMarks are labels that Compose sets on a container, but not on an image that it builds. An image can have them too,
// but the value of "image" is the image's own digest.
var composeMarks = []string{"config-hash", "container-number", "oneoff", "image", "project.config_files", "project.working_dir"}

// IsComposeMark reports whether a label shows that Compose has started a container, unless it is inherited.
func IsComposeMark(key string) bool {
	name, found := strings.CutPrefix(key, composePrefix)
	return found && slices.Contains(composeMarks, name)
}

// HasComposeMark reports whether a label is set for which [IsComposeMark] is true.
func HasComposeMark(l Labels) bool {
	return slices.ContainsFunc(composeMarks, func(name string) bool { return l[composePrefix+name] != "" })
}

// isSetByTool reports whether the tool that started a container has set a label, although the image has the same value. own
// has the labels that differ from the image's.
func (c Container) isSetByTool(key string, own Labels) bool {
	// Swarm overrides all of its labels, and each task has a new ID.
	// Source: containerConfig.labels in daemon/cluster/executor/container/container.go of Moby.
	bySwarm := own[swarmPrefix+"task.id"] != ""

	switch {
	case strings.HasPrefix(key, composePrefix):
		// nerdctl sets only the project and the service, and an image that was committed from a container has the marks too.
		// Source: upServiceContainer in pkg/composer/up_service.go of nerdctl.
		marksProveNothing := c.Nerdctl || HasComposeMark(c.Labels)
		return HasComposeMark(own) || marksProveNothing && c.hasComposeName()
	case strings.HasPrefix(key, podmanPrefix):
		repeatsCompose := c.Labels[key] == c.Labels[composePrefix+strings.TrimPrefix(key, podmanPrefix)]
		return own[podmanPrefix+"config-hash"] != "" || repeatsCompose && c.isSetByTool(composeProject, own)
	case strings.HasPrefix(key, swarmPrefix):
		return bySwarm
	case strings.HasPrefix(key, stackPrefix): // a service that was created without a stack has none of its own
		return bySwarm && strings.HasPrefix(c.Labels[swarmPrefix+"service.name"], c.Labels[stackPrefix+"namespace"]+"_")
	}
	// Nomad always sets only alloc_id, which is new each time; see [Container.NomadLabels].
	// Source: createContainerConfig in drivers/docker/driver.go of Nomad.
	return false
}

// composeNumber matches the end of a name that Compose gives to a replica or to a single run.
var composeNumber = regexp.MustCompile(`^([0-9]+|run[-_][0-9a-f]+)$`)

// hasComposeName reports whether a container has the name that Compose derives from its labels. An image cannot choose that.
func (c Container) hasComposeName() bool {
	return slices.ContainsFunc([]string{"-", "_"}, func(separator string) bool {
		rest, found := strings.CutPrefix(c.Name, c.Labels[composeProject]+separator+c.Labels[composeService]+separator)
		return found && composeNumber.MatchString(rest)
	})
}

// Project returns the Compose project, Swarm stack or Nomad job that labels name, or "".
func Project(l Labels) string {
	return cmp.Or(l[stackPrefix+"namespace"], l[composeProject], l[podmanPrefix+"project"], l[nomadPrefix+"job_name"])
}

// childJob matches the suffix of one run of a periodic or parameterized job.
var childJob = regexp.MustCompile(`/(periodic|dispatch)-.*$`)

// Allocation returns the name and the labels of an allocation, from the variables that Nomad passes to CNI plugins and to
// tasks. The labels are nil for other runtimes.
func Allocation(variables map[string]string) (name string, l Labels) {
	job := childJob.ReplaceAllString(variables["NOMAD_JOB_ID"], "")
	group := variables["NOMAD_GROUP_NAME"]
	id := variables["NOMAD_ALLOC_ID"]
	if job == "" || group == "" || id == "" {
		return "", nil
	}
	return group + "-" + id[:min(len(id), 8)], UserLabels(Labels{nomadPrefix + "job_name": job, nomadPrefix + "task_group_name": group})
}
