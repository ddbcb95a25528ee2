package runtimes

import (
	"context"
	"errors"
	"net/url"
)

// Settings is how Docker or Podman configured a container. It may contain credentials, so it must not be kept.
type Settings struct {
	ID     string `json:"Id"`
	Name   string // with a leading slash
	Path   string
	Args   []string
	Config struct {
		Hostname, Image string
		Env             []string
		Labels          map[string]string
	}
	HostConfig struct {
		NetworkMode string
		ExtraHosts  []string // NAME:ADDRESS
	}
	NetworkSettings struct {
		Networks map[string]struct {
			Aliases []string
			Links   []string // CONTAINER:ALIAS
		}
	}
}

// Settings inspects the running containers of Docker and Podman. The result is partial if there is an error.
func (s *Sources) Settings(ctx context.Context) (out []Settings, err error) {
	for _, e := range s.engines {
		if e.name == "docker" && s.docker.absent() {
			continue
		}
		list, engineErr := e.settings(ctx)
		out = append(out, list...)
		if !notThere(engineErr) {
			err = errors.Join(err, engineErr)
		}
	}
	return out, err
}

func (e engine) settings(ctx context.Context) (out []Settings, err error) {
	ids, err := e.running(ctx)
	for _, id := range ids {
		var c Settings
		found, err := e.get(ctx, "/containers/"+url.PathEscape(id)+"/json", &c)
		if err != nil {
			return out, err
		}
		if found {
			out = append(out, c)
		}
	}
	return out, err
}
