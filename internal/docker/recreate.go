package docker

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/restart"
)

// recreateByHand is the advice for a container whose labels and files do not determine the command that recreates it.
// A guessed command could lose settings or data.
const recreateByHand = "recreate each in the way that created it; data outside of named volumes and bind mounts is lost"

// recreateFindings returns a finding for each command that replaces some of the containers by new ones. all has every
// container of the host.
func recreateFindings(level Level, problem string, list, all []container) (out []Finding) {
	host := hostOf(all)
	groups := map[string][]container{} // by the remedy
	var recreations []*api.Recreation
	var composed []container
	for _, c := range list {
		managed := restart.Container{Engine: restart.Docker, Labels: c.Config.Labels}
		switch r := host.Recreation(c.member()); {
		case restart.Replaces(managed):
			groups[restart.Command(managed)] = append(groups[restart.Command(managed)], c)
		case restart.HasFiles(r):
			recreations, composed = append(recreations, r), append(composed, c)
		default:
			groups[recreateByHand] = append(groups[recreateByHand], c)
		}
	}

	for _, merged := range restart.Merge(recreations) {
		remedy := "with the shell variables that the project was started with: " + restart.Recreate(merged)
		for i, r := range recreations {
			if restart.SameFiles(merged, r) {
				groups[remedy] = append(groups[remedy], composed[i])
			}
		}
	}
	for _, remedy := range slices.Sorted(maps.Keys(groups)) {
		out = append(out, Finding{level, names(groups[remedy]) + ": " + problem, remedy})
	}
	return out
}

func hostOf(all []container) *restart.Host {
	var members []restart.Member
	for _, c := range all {
		members = append(members, c.member())
	}
	return restart.NewHost(members)
}

func (c container) member() restart.Member {
	m := restart.Member{ID: c.ID, Name: c.name(), Labels: c.Config.Labels}
	if c.State.Running {
		m.Needs = c.references()
	}
	return m
}
