package docker

import (
	"maps"
	"strings"
	"testing"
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

func TestRecreateAdvice(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/deploy/compose.yaml", "")
	write(t, dir+"/prod.env", "")
	service := func(id, name string, more map[string]string) container {
		c := container{ID: id, Name: "/" + id}
		c.State.Running = true
		c.Config.Labels = map[string]string{projectLabel: "shop", serviceLabel: name, workingDirLabel: dir, configFilesLabel: "deploy/compose.yaml"}
		maps.Copy(c.Config.Labels, more)
		return c
	}
	sidecar := service("vpn-1", "vpn", nil)
	sidecar.HostConfig.NetworkMode = "container:db-1"
	const up = "-f DIR/deploy/compose.yaml up -d --force-recreate --no-deps"
	for name, tt := range map[string]struct {
		first  container
		others []container
		want   string
	}{
		"env file": {service("db-1", "db", map[string]string{envFilesLabel: dir + "/prod.env"}), []container{service("web-1", "web", nil)},
			"docker compose -p shop --project-directory DIR --env-file DIR/prod.env " + up + " -- db"},
		"replicas":       {service("db-1", "db", nil), []container{service("db-2", "db", nil)}, up + " --scale db=2 -- db"},
		"shared network": {service("db-1", "db", nil), []container{sidecar}, up + " -- db vpn"},
		"env file gone":  {service("db-1", "db", map[string]string{envFilesLabel: "gone.env"}), nil, recreateByHand},
		"standard input": {service("db-1", "db", map[string]string{configFilesLabel: "-"}), nil, recreateByHand},
		"compose run":    {service("db-1", "db", map[string]string{oneOffLabel: "True"}), nil, recreateByHand},
		"docker run":     {container{ID: "a", Name: "/a"}, nil, recreateByHand},
		"swarm":          {service("db-1", "", map[string]string{swarmLabel: "s_db"}), nil, "docker service update --force s_db"},
	} {
		got := recreateFindings(Warning, "problem", []container{tt.first}, append(tt.others, tt.first))
		if len(got) != 1 || !strings.HasSuffix(strings.ReplaceAll(got[0].Remedy, dir, "DIR"), tt.want) {
			t.Errorf("%s: got %v, want %q", name, got, tt.want)
		}
	}
}
