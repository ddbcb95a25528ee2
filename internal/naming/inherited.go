package naming

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Docker, Podman and nerdctl copy the labels of an image to a container unless its creator sets the same key, and do not
// record which they copied. A label is therefore taken to be inherited if the image has it with the same value.
//
// Sources: merge in daemon/commit.go of Moby, CompleteSpec in pkg/specgen/generate/container.go of Podman, and
// withContainerLabels in pkg/cmd/container/create.go of nerdctl.

// InheritedLabel lists the keys of the labels that a container has from its image. Selectors match those, but they name no
// service, and no generated selector has them. Being a label itself, the list reaches other nodes and outlasts the container.
//
// A comma follows each key, so the value is never valid in a selector or part of a name, even for an earlier release.
// PREFIX* stands for all keys with one of imagePrefixes, which keeps the value short enough for gossip.
const InheritedLabel = "bulkhead.dev/from-image"

// IsInherited reports whether a label of a workload comes from its image.
func IsInherited(l Labels, key string) bool {
	list := l[InheritedLabel]
	if list == "" {
		return false
	}
	list = "," + list
	covers := func(prefix string) bool {
		return strings.HasPrefix(key, prefix) && strings.Contains(list, ","+prefix+"*,")
	}
	return strings.Contains(list, ","+key+",") || slices.ContainsFunc(imagePrefixes, covers)
}

// Own returns the labels that a workload does not have from its image. The result may be l itself.
func Own(l Labels) Labels {
	if l[InheritedLabel] == "" {
		return l
	}
	out := maps.Clone(l)
	maps.DeleteFunc(out, func(key, _ string) bool { return key == InheritedLabel || IsInherited(l, key) })
	return out
}

// Inherited returns a new map with the labels that a workload has from its image.
func Inherited(l Labels) Labels {
	out := Labels{}
	for key, value := range l {
		if IsInherited(l, key) {
			out[key] = value
		}
	}
	return out
}

// WithInherited returns the union of two sets of labels, in which the second is marked as inherited. It replaces earlier
// marks.
func WithInherited(l, inherited Labels) Labels {
	if len(l)+len(inherited) == 0 {
		return nil
	}
	out := Labels{}
	maps.Copy(out, l)
	maps.Copy(out, inherited)
	delete(out, InheritedLabel)

	keys := slices.Collect(maps.Keys(inherited))
	for _, prefix := range imagePrefixes {
		hasPrefix := func(key string) bool { return strings.HasPrefix(key, prefix) }
		others := slices.DeleteFunc(slices.Clone(keys), hasPrefix)
		all := slices.DeleteFunc(slices.Collect(maps.Keys(out)), func(key string) bool { return !hasPrefix(key) })
		if len(all) > 1 && len(all) == len(keys)-len(others) {
			keys = append(others, prefix+"*")
		}
	}
	if slices.Sort(keys); len(keys) > 0 {
		out[InheritedLabel] = strings.Join(keys, ",") + ","
	}
	return out
}

// maxBlobs limits the documents that are read for one image. An index has about two for each platform.
const maxBlobs = 1024

// InheritedKeys returns the sorted keys of the labels that an image has with the same value. It is nil if the image is
// unknown, and otherwise not nil.
//
// digest is that of the image's index, manifest or configuration. read returns such a document, or nil if it is not stored.
// All stored platforms count, because the record of a container may not say which one it runs.
//
// Source: https://github.com/opencontainers/image-spec/blob/v1.1.0/spec.md.
func InheritedKeys(l Labels, digest string, read func(digest string) ([]byte, error)) (keys []string, err error) {
	for next, queue := 0, []string{digest}; next < len(queue); next++ {
		if len(queue) > maxBlobs {
			return nil, fmt.Errorf("image %s: more than %d manifests", digest, maxBlobs)
		}
		text, err := read(queue[next])
		if err != nil {
			return nil, fmt.Errorf("image %s: %w", digest, err)
		}

		var blob struct {
			Manifests []struct{ Digest string }
			Config    struct {
				Digest string // in a manifest
				Labels Labels // in a configuration
			}
		}
		_ = json.Unmarshal(text, &blob) // a field of the wrong type must not hide the others
		for _, m := range blob.Manifests {
			queue = append(queue, m.Digest)
		}
		if blob.Config.Digest != "" {
			queue = append(queue, blob.Config.Digest)
		}
		isConfig := text != nil && len(blob.Manifests) == 0 && blob.Config.Digest == ""
		if isConfig || blob.Config.Labels != nil {
			keys = append(SharedKeys(l, blob.Config.Labels), keys...)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// SharedKeys is like [InheritedKeys] for an image whose labels are known.
func SharedKeys(l, image Labels) []string {
	keys := []string{}
	for key, value := range image {
		if own, has := l[key]; has && own == value {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
