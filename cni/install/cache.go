package install

import (
	"bytes"
	"cmp"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
)

// resultsDir is libcni's cache of the configuration that each container's plugins received. A successful DEL removes
// the container's entry.
const resultsDir = "/var/lib/cni/results"

// Attachment is a container's attachment to a network, as cached by libcni.
type Attachment struct {
	ContainerID string
	IfName      string
	Name        string // namespace/name for a pod, otherwise the container ID
}

// attachments lists the attachments that were created by a chain with this plugin.
func (h host) attachments() (out []Attachment) {
	for _, file := range h.glob(filepath.Join(resultsDir, "*")) {
		text, err := h.read(file)
		var e cacheEntry
		if err != nil || json.Unmarshal(text, &e) != nil {
			continue // written by an old libcni, or already removed
		}
		chained := bytes.Contains(e.Config, []byte(`"`+pluginName+`"`))
		ofNerdctl := bytes.Contains(e.Config, []byte(`"nerdctlID"`)) // nerdctl uses the current list for DEL
		if chained && !ofNerdctl {
			out = append(out, Attachment{ContainerID: e.ContainerID, IfName: e.IfName, Name: e.name()})
		}
	}
	slices.SortFunc(out, func(a, b Attachment) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.IfName, b.IfName))
	})
	return out
}

// cacheEntry is the relevant part of a file in resultsDir.
type cacheEntry struct {
	ContainerID string      `json:"containerId"`
	IfName      string      `json:"ifName"`
	Config      []byte      `json:"config"`
	Args        [][2]string `json:"cniArgs"`
}

// name returns the value of [Attachment.Name].
func (e cacheEntry) name() string {
	args := map[string]string{}
	for _, arg := range e.Args {
		args[arg[0]] = arg[1]
	}
	pod := args["K8S_POD_NAME"]
	if pod == "" {
		return e.ContainerID
	}
	return strings.TrimPrefix(args["K8S_POD_NAMESPACE"]+"/"+pod, "/") // Podman sets no Kubernetes namespace
}
