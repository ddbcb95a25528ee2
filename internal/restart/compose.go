package restart

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// Labels that Compose sets on containers.
const (
	composeProject   = "com.docker.compose.project"
	composeService   = "com.docker.compose.service"
	composeOneOff    = "com.docker.compose.oneoff"
	composeHash      = "com.docker.compose.config-hash"
	composeVersion   = "com.docker.compose.version"
	composeDirectory = "com.docker.compose.project.working_dir"
	composeFiles     = "com.docker.compose.project.config_files"
	composeEnvFiles  = "com.docker.compose.project.environment_file"
)

// project has the values of the labels that describe a call of Compose.
type project struct{ name, directory, files, envFiles string }

// composeKey is the same for the replicas of a service.
type composeKey struct {
	project project
	service string
}

// keyOf returns the key of a container, and whether "up" has created it from files.
func keyOf(labels map[string]string) (key composeKey, isService bool) {
	p := project{labels[composeProject], labels[composeDirectory], labels[composeFiles], labels[composeEnvFiles]}
	key = composeKey{p, labels[composeService]}
	hasFiles := filepath.IsAbs(p.directory) && p.files != ""
	return key, p.name != "" && key.service != "" && hasFiles && labels[composeOneOff] != "True"
}

func (p project) recreation(version string, replicas map[string]int) *api.Recreation {
	return &api.Recreation{
		Project: p.name, Directory: p.directory, Files: p.paths(p.files), EnvFiles: p.paths(p.envFiles), Version: version, Replicas: replicas,
	}
}

// paths returns the absolute paths of the files that a label lists.
func (p project) paths(label string) (out []string) {
	for _, file := range strings.FieldsFunc(label, func(r rune) bool { return r == ',' }) {
		if !filepath.IsAbs(file) {
			file = filepath.Join(p.directory, file)
		}
		out = append(out, file)
	}
	return out
}

// Recreate returns the command of a recreation. It keeps the number of replicas, and starts no other service.
func Recreate(r *api.Recreation) string {
	var scales, services string
	for _, service := range slices.Sorted(maps.Keys(r.Replicas)) {
		if n := r.Replicas[service]; n > 1 {
			scales += " --scale " + quote.Shell(fmt.Sprintf("%s=%d", service, n))
		}
		services += " " + quote.Shell(service)
	}
	return invocation(r) + " up -d --force-recreate --no-deps" + scales + " --" + services
}

// invocation returns Compose with the flags that select a project.
func invocation(r *api.Recreation) string {
	command := "docker compose"
	if isCompose1(r) { // it is no plugin of docker, and names containers differently
		command = "docker-compose"
	}
	for _, word := range projectFlags(r, r.Files) {
		command += " " + quote.Shell(word)
	}
	return command
}

func projectFlags(r *api.Recreation, files []string) []string {
	flags := []string{"-p", r.Project, "--project-directory", r.Directory}
	for _, file := range r.EnvFiles {
		flags = append(flags, "--env-file", file)
	}
	for _, file := range files {
		flags = append(flags, "-f", file)
	}
	return flags
}

func isCompose1(r *api.Recreation) bool { return strings.HasPrefix(r.Version, "1.") }

// SameFiles reports whether one call of Compose can perform two recreations.
func SameFiles(a, b *api.Recreation) bool { return invocation(a) == invocation(b) }

// Merge combines the recreations that have the same files, so that Compose orders their services.
func Merge(list []*api.Recreation) (merged []*api.Recreation) {
	for _, r := range list {
		i := slices.IndexFunc(merged, func(m *api.Recreation) bool { return SameFiles(m, r) })
		if i < 0 {
			all := *r
			all.Replicas = map[string]int{}
			i, merged = len(merged), append(merged, &all)
		}
		maps.Copy(merged[i].Replicas, r.Replicas)
	}
	return merged
}
