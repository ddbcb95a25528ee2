package runtimes

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"strings"
)

// maxRecord limits the size of a container's record, in bytes.
const maxRecord = 4 << 20

// Description is what a runtime has recorded about a container. A field is empty if it is unknown.
type Description struct {
	Name  string // of the container, or NAMESPACE/NAME of its pod
	Image string
}

// podmanContainers lists the containers of Podman.
const podmanContainers = "/var/lib/containers/storage/*-containers/containers.json"

// containerRecords lists the files in which runtimes describe a container, and how to read each. * stands for
// a namespace or storage driver.
var containerRecords = []struct {
	file string
	read func(data []byte, id string) Description
}{
	{"/run/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated},     // containerd
	{"/run/k3s/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated}, // of K3s and RKE2
	{"/run/k0s/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated},
	{"/var/snap/microk8s/common/run/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated},
	{"/run/containers/storage/*-containers/ID/userdata/config.json", annotated}, // CRI-O
	{podmanContainers, storage}, // Podman
	{"/var/lib/docker/containers/ID/config.v2.json", docker},
}

// Image returns the name of a container's image, or "" if it is unknown.
func Image(id string) string { return Describe(id).Image }

// Describe reads the record of a container.
func Describe(id string) Description {
	if id == "" || strings.ContainsAny(id, `/*?[]\.`) {
		return Description{}
	}
	for _, record := range containerRecords {
		files, _ := filepath.Glob(strings.Replace(record.file, "ID", id, 1)) // the pattern is valid
		for _, file := range files {
			data, err := readPlain(file, maxRecord)
			if err != nil {
				continue
			}
			if d := record.read(data, id); d.Image != "" {
				return d
			}
		}
	}
	return Description{}
}

// annotated reads an OCI runtime configuration.
func annotated(data []byte, _ string) (d Description) {
	var spec struct {
		Annotations map[string]string `json:"annotations"`
	}
	_ = json.Unmarshal(data, &spec) // an invalid file names no image
	a := spec.Annotations
	d.Image = cmp.Or(a["io.kubernetes.cri.image-name"], a["io.kubernetes.cri-o.ImageName"])
	if pod := cmp.Or(a["io.kubernetes.cri.sandbox-name"], a["io.kubernetes.pod.name"]); pod != "" {
		d.Name = cmp.Or(a["io.kubernetes.cri.sandbox-namespace"], a["io.kubernetes.pod.namespace"]) + "/" + pod
	}
	return d
}

// storage reads the list of containers/storage, whose metadata is JSON in a string.
func storage(data []byte, id string) Description {
	var list []struct{ ID, Metadata string }
	_ = json.Unmarshal(data, &list)
	for _, c := range list {
		var metadata struct {
			Name  string `json:"name"`
			Image string `json:"image-name"`
		}
		if c.ID == id && json.Unmarshal([]byte(c.Metadata), &metadata) == nil {
			return Description(metadata)
		}
	}
	return Description{}
}

// podmanImageID returns the ID of a container's image, or "". Podman's API tells that only under the container's lock.
func podmanImageID(id string) string {
	files, _ := filepath.Glob(podmanContainers) // the pattern is valid
	for _, file := range files {
		var list []struct{ ID, Image string }
		data, _ := readPlain(file, maxRecord)
		_ = json.Unmarshal(data, &list) // an unreadable file names no image
		for _, c := range list {
			if c.ID == id {
				return c.Image
			}
		}
	}
	return ""
}

// docker reads Docker's record of a container.
func docker(data []byte, _ string) Description {
	var record struct {
		Name   string
		Config struct{ Image string }
	}
	_ = json.Unmarshal(data, &record)
	return Description{Name: strings.TrimPrefix(record.Name, "/"), Image: record.Config.Image}
}
