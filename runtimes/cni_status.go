package runtimes

import (
	"context"
	"encoding/json"
	"fmt"

	cri "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/bulkhead-firewall/bulkhead/internal/files/unixsocket"
)

// LoadedCNI is the CNI configuration that a runtime uses for new pods.
type LoadedCNI struct {
	Dir     string   // the configuration directory
	BinDirs []string // the plugin directories
	Plugins []string // types, in order; empty if no network is loaded
	Root    string   // a path to the runtime's root directory; empty if its process is not visible
}

// LoadedCNI queries the CRI runtimes. It returns nil if none reports its configuration; only containerd does.
func (s *Sources) LoadedCNI(ctx context.Context) *LoadedCNI {
	for _, r := range s.cri {
		if loaded := r.loadedCNI(ctx); loaded != nil {
			return loaded
		}
	}
	return nil
}

// cniConfigResult is the relevant part of ConfigResult in github.com/containerd/go-cni.
type cniConfigResult struct {
	PluginConfDir string
	PluginDirs    []string
	Networks      []struct {
		Config struct {
			Plugins []struct{ Network struct{ Type string } }
		}
	}
}

func (r podRuntime) loadedCNI(ctx context.Context) *LoadedCNI {
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	conn, err := dial(ctx, r.socket)
	if err != nil || conn == nil {
		return nil
	}
	defer conn.Close()
	status, err := cri.NewRuntimeServiceClient(conn).Status(ctx, &cri.StatusRequest{Verbose: true})
	if err != nil {
		return nil
	}
	var config cniConfigResult
	err = json.Unmarshal([]byte(status.GetInfo()["cniconfig"]), &config)
	if err != nil || config.PluginConfDir == "" {
		return nil
	}
	loaded := &LoadedCNI{Dir: config.PluginConfDir, BinDirs: config.PluginDirs}
	if pid, err := unixsocket.Listener(r.socket); err == nil {
		loaded.Root = fmt.Sprintf("/proc/%d/root", pid)
	}
	for _, network := range config.Networks {
		for _, p := range network.Config.Plugins {
			if p.Network.Type != "loopback" {
				loaded.Plugins = append(loaded.Plugins, p.Network.Type)
			}
		}
	}
	return loaded
}
