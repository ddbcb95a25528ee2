package docker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

const (
	// maxFile limits the size of a file of Docker that is read, in bytes.
	maxFile = 16 << 20
	// maxScript limits the bytes that are read from a file of our own.
	maxScript = 64 << 10
	// maxResolvConf limits the bytes that are read from a resolv.conf.
	maxResolvConf = 64 << 10
	// maxLabelValue is the longest label that is sent to the daemon, in bytes. The daemon ignores longer ones.
	maxLabelValue = 1024
)

// container is the state that dockerd stores for a container. The fields have the names that Docker's API uses.
type container struct {
	ID      string
	Name    string // with a leading slash
	Image   string // the ID
	Created time.Time
	Config  struct {
		Labels          map[string]string
		Image           string
		Env             []string // only the variables that identify a task of Nomad
		NetworkDisabled bool
	}
	State struct {
		Running, Restarting bool
		Pid                 int
		Error               string // why the last start failed
	}
	HasBeenStartedBefore, HasBeenManuallyStopped bool

	NetworkSettings struct{ Networks map[string]struct{} }
	HostConfig      struct {
		Runtime, NetworkMode, PidMode, IpcMode string

		Links           []string // "NAME:ALIAS"
		RestartPolicy   restartPolicy
		DNS             []string `json:"Dns"`
		PublishAllPorts bool
		AutoRemove      bool
		PortBindings    json.RawMessage
	}
	ResolvConf string   // the content of the container's resolv.conf
	Inherited  []string // see [container.withImage]

	dir string
}

type restartPolicy struct {
	Name              string
	MaximumRetryCount int // 0 means no limit
}

// maxNomadValue is the most characters in the value of a variable that identifies a Nomad task.
const maxNomadValue = 256

// isNomadIdentity reports whether an entry of the environment is sent to the daemon. Others may hold secrets.
func isNomadIdentity(entry string) bool {
	name, value, _ := strings.Cut(entry, "=")
	if name != "NOMAD_JOB_ID" && name != "NOMAD_GROUP_NAME" && name != "NOMAD_ALLOC_ID" {
		return false
	}
	return value != "" && utf8.RuneCountInString(value) <= maxNomadValue && !strings.Contains(value, "\n")
}

// readContainer reads a container's directory.
func readContainer(dir string) (c container, err error) {
	if err := readJSON(filepath.Join(dir, "config.v2.json"), &c); err != nil {
		return c, err
	}
	c.dir = dir
	maps.DeleteFunc(c.Config.Labels, func(_, value string) bool { return len(value) > maxLabelValue })
	c.Config.Env = slices.DeleteFunc(c.Config.Env, func(entry string) bool { return !isNomadIdentity(entry) })
	err = readJSON(filepath.Join(dir, "hostconfig.json"), &c.HostConfig)
	return c, err
}

// readContainers reads all containers of a data root, running or not.
func readContainers(dataRoot string) ([]container, error) {
	dirs, err := os.ReadDir(filepath.Join(dataRoot, "containers"))
	if err != nil {
		return nil, err
	}
	var out []container
	for _, dir := range dirs {
		c, err := readContainer(filepath.Join(dataRoot, "containers", dir.Name()))
		if errors.Is(err, fs.ErrNotExist) { // it is being created or removed
			continue
		}
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b container) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

func (c container) name() string { return strings.TrimPrefix(c.Name, "/") }

// runtimeConfig returns the description of a container in a request to the daemon.
func (c container) runtimeConfig() ([]byte, error) {
	return json.Marshal(map[string]container{"docker": c})
}

// hasNetwork reports whether Docker gives the container a network of its own.
func (c container) hasNetwork() bool {
	mode, _, _ := strings.Cut(c.HostConfig.NetworkMode, ":")
	switch {
	case c.Config.NetworkDisabled || mode == "host" || mode == "container":
		return false
	case mode == "none": // it keeps this mode when it is connected to other networks
		_, isolated := c.NetworkSettings.Networks["none"]
		return !isolated && len(c.NetworkSettings.Networks) > 0
	}
	return true
}

// mayBeConnected reports whether a container without a network can get one from "docker network connect". That excludes
// the containers that hold the namespace of a pod or a Nomad allocation, which is attached under its own name.
func (c container) mayBeConnected() bool {
	orchestrated := c.Config.Labels["io.kubernetes.pod.name"] != "" || c.Config.Labels["com.hashicorp.nomad.alloc_id"] != ""
	return c.HostConfig.NetworkMode == "none" && !c.Config.NetworkDisabled && !orchestrated
}

func (c container) hasRestartPolicy() bool {
	policy := c.HostConfig.RestartPolicy.Name
	return policy != "" && policy != "no"
}

// failedToStart reports whether the last attempt to start the container has failed.
func (c container) failedToStart() bool { return !c.State.Running && c.State.Error != "" }

// restarts reports whether the container's restart policy is in effect. It is not before the first successful start. A
// container that the user has stopped counts again once the user has tried to start it, as "docker restart" does.
func (c container) restarts() bool {
	return c.hasRestartPolicy() && c.HasBeenStartedBefore && (!c.HasBeenManuallyStopped || c.failedToStart())
}

// needs reports whether the container only works while another one runs, because it shares a namespace or has a link.
func (c container) needs(other container) bool { return slices.ContainsFunc(c.references(), other.is) }

// is reports whether a reference names the container.
func (c container) is(ref string) bool { return ref == c.ID || ref == c.name() }

// references returns the IDs or names of the containers that it needs.
func (c container) references() (refs []string) {
	for _, mode := range []string{c.HostConfig.NetworkMode, c.HostConfig.PidMode, c.HostConfig.IpcMode} {
		if ref, shared := strings.CutPrefix(mode, "container:"); shared {
			refs = append(refs, strings.TrimPrefix(ref, "/"))
		}
	}
	for _, link := range c.HostConfig.Links {
		ref, _, _ := strings.Cut(link, ":")
		refs = append(refs, strings.TrimPrefix(ref, "/"))
	}
	return refs
}

func readJSON(file string, into any) error {
	text, err := readFile(file, maxFile)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// readFile reads up to limit bytes of a regular file.
func readFile(file string, limit int64) ([]byte, error) {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", file)
	}
	return io.ReadAll(io.LimitReader(f, limit))
}
