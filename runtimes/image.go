package runtimes

import (
	"encoding/json"
	"path/filepath"
	"strings"
)

// maxRecord limits the size of a container's record, in bytes.
const maxRecord = 4 << 20

// imageRecords lists the files in which runtimes describe a container, and how to find the image in each. * stands for
// a namespace or storage driver.
var imageRecords = []struct {
	file string
	read func(data []byte, id string) string
}{
	{"/run/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated},     // containerd
	{"/run/k3s/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated}, // of K3s and RKE2
	{"/run/k0s/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated},
	{"/var/snap/microk8s/common/run/containerd/io.containerd.runtime.v2.task/*/ID/config.json", annotated},
	{"/run/containers/storage/*-containers/ID/userdata/config.json", annotated}, // CRI-O
	{"/var/lib/containers/storage/*-containers/containers.json", storage},       // Podman
	{"/var/lib/docker/containers/ID/config.v2.json", docker},
}

// Image returns the name of a container's image, or "" if it is unknown.
func Image(id string) string {
	if id == "" || strings.ContainsAny(id, `/*?[]\.`) {
		return ""
	}
	for _, record := range imageRecords {
		files, _ := filepath.Glob(strings.Replace(record.file, "ID", id, 1)) // the pattern is valid
		for _, file := range files {
			data, err := readPlain(file, maxRecord)
			if err != nil {
				continue
			}
			if name := record.read(data, id); name != "" {
				return name
			}
		}
	}
	return ""
}

// annotated reads an OCI runtime configuration.
func annotated(data []byte, _ string) string {
	var spec struct {
		Annotations map[string]string `json:"annotations"`
	}
	_ = json.Unmarshal(data, &spec) // an invalid file names no image
	for _, key := range []string{"io.kubernetes.cri.image-name", "io.kubernetes.cri-o.ImageName"} {
		if name := spec.Annotations[key]; name != "" {
			return name
		}
	}
	return ""
}

// storage reads the list of containers/storage, whose metadata is JSON in a string.
func storage(data []byte, id string) string {
	var list []struct{ ID, Metadata string }
	_ = json.Unmarshal(data, &list)
	for _, c := range list {
		var metadata struct {
			Image string `json:"image-name"`
		}
		if c.ID == id && json.Unmarshal([]byte(c.Metadata), &metadata) == nil {
			return metadata.Image
		}
	}
	return ""
}

// docker reads Docker's record of a container.
func docker(data []byte, _ string) string {
	var record struct{ Config struct{ Image string } }
	_ = json.Unmarshal(data, &record)
	return record.Config.Image
}
