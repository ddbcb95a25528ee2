package docker

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Labels of Compose and Swarm.
const (
	projectLabel     = "com.docker.compose.project"
	serviceLabel     = "com.docker.compose.service"
	oneOffLabel      = "com.docker.compose.oneoff"
	workingDirLabel  = "com.docker.compose.project.working_dir"
	configFilesLabel = "com.docker.compose.project.config_files"
	envFilesLabel    = "com.docker.compose.project.environment_file"
	swarmLabel       = "com.docker.swarm.service.name"
)

// recreateByHand is the advice for a container whose labels and files do not determine the command that recreates it.
// A guessed command could lose settings or data.
const recreateByHand = "recreate each in the way that created it; data outside of named volumes and bind mounts is lost"

// recreateFindings returns a finding for each command that replaces some of the containers by new ones. all has every
// container of the host.
func recreateFindings(level Level, problem string, list, all []container) (out []Finding) {
	groups := map[string][]container{} // by the part of the command that they share
	for _, c := range list {
		command := c.recreateCommand()
		groups[command] = append(groups[command], c)
	}
	for _, command := range slices.Sorted(maps.Keys(groups)) {
		group := groups[command]
		if command != recreateByHand && group[0].Config.Labels[swarmLabel] == "" {
			command = "with the shell variables that the project was started with: " + command + composeServices(group, all)
		}
		out = append(out, Finding{level, names(group) + ": " + problem, command})
	}
	return out
}

// recreateCommand returns the command that replaces a container, or recreateByHand. A Compose command lacks the names of
// the services, which the caller appends; see composeServices.
func (c container) recreateCommand() string {
	labels := c.Config.Labels
	if service := labels[swarmLabel]; service != "" {
		return "docker service update --force " + quote.Shell(service)
	}
	dir := labels[workingDirLabel]
	configs, configsExist := fileFlags("-f", dir, labels[configFilesLabel])
	envs, envsExist := fileFlags("--env-file", dir, labels[envFilesLabel])
	isService := labels[projectLabel] != "" && labels[serviceLabel] != "" && labels[oneOffLabel] != "True"
	hasFiles := configs != "" && configsExist && envsExist
	if !isService || !hasFiles {
		return recreateByHand
	}
	return fmt.Sprintf("docker compose -p %s --project-directory %s%s%s up -d --force-recreate --no-deps",
		quote.Shell(labels[projectLabel]), quote.Shell(dir), envs, configs)
}

// fileFlags returns a flag for each file that a label lists, and whether all of those files exist. They are missing if
// Compose read its configuration from standard input, or ran in a container.
func fileFlags(flag, dir, label string) (flags string, exist bool) {
	exist = filepath.IsAbs(dir)
	for _, file := range strings.FieldsFunc(label, func(r rune) bool { return r == ',' }) {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		info, err := os.Stat(file)
		exist = exist && err == nil && info.Mode().IsRegular()
		flags += " " + flag + " " + quote.Shell(file)
	}
	return flags, exist
}

// composeServices returns the arguments that select the services of a project's containers. It adds the services that
// would lose their network, and keeps the number of replicas.
func composeServices(group, all []container) string {
	project := group[0].Config.Labels[projectLabel]
	replicas := map[string]int{}
	selected := map[string]bool{}
	for _, c := range all {
		labels := c.Config.Labels
		if labels[projectLabel] != project || labels[oneOffLabel] == "True" {
			continue
		}
		replicas[labels[serviceLabel]]++
		inGroup := slices.ContainsFunc(group, func(g container) bool { return g.ID == c.ID })
		dependsOnGroup := c.State.Running && slices.ContainsFunc(group, c.needs)
		if inGroup || dependsOnGroup {
			selected[labels[serviceLabel]] = true
		}
	}
	var flags, services string
	for _, service := range slices.Sorted(maps.Keys(selected)) {
		if replicas[service] > 1 {
			flags += " --scale " + quote.Shell(fmt.Sprintf("%s=%d", service, replicas[service]))
		}
		services += " " + quote.Shell(service)
	}
	return flags + " --" + services
}
