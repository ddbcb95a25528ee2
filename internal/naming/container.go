package naming

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Container is what an engine records about a container. Whoever starts a container decides what it is, so its methods
// take nothing from the labels that it inherits.
type Container struct {
	Name       string
	Labels     Labels   // including those of the image
	Inherited  []string // see [InheritedKeys]; nil if the image is unknown
	Image      string   // the reference with which it was created
	Env        []string
	AutoRemove bool // it is removed when it ends
	Nerdctl    bool // nerdctl is its engine
}

// DockerContainer reads the container that Docker's runtime wrapper sends as the runtimeConfig of a request. ok is false for
// the requests of other runtimes.
func DockerContainer(runtimeConfig []byte) (c Container, ok bool) {
	var sent struct {
		Docker *struct {
			Name   string // with a leading slash
			Config struct {
				Labels Labels
				Image  string
				Env    []string
			}
			HostConfig struct{ AutoRemove bool }
			Inherited  []string
		}
	}
	if json.Unmarshal(runtimeConfig, &sent) != nil || sent.Docker == nil {
		return Container{}, false
	}
	d := sent.Docker
	return Container{
		Name:       strings.TrimPrefix(d.Name, "/"),
		Labels:     d.Config.Labels,
		Inherited:  d.Inherited,
		Image:      d.Config.Image,
		Env:        d.Config.Env,
		AutoRemove: d.HostConfig.AutoRemove,
	}, true
}

// Identify returns the labels from which [Service] derives the name of a container's service. The daemon takes the same
// steps, and makes exceptions only for the services that it has stored.
func (c Container) Identify(order []string) Labels {
	l, _ := c.Vet()
	return WithLasting(Service(c.Name, Owner{}, l, order), l, c.NomadLabels(), c.UnnamedImage())
}

// Vet returns the labels that count for a container, with [InheritedLabel]. ignored has the inherited ones that would make
// it a member of a project or a service.
func (c Container) Vet() (l, ignored Labels) {
	keys := c.Inherited
	if keys == nil && c.Labels[composeVersion] != "" {
		// Without the image, a label counts, because ignoring it could cut a service off. Those of a build are safe to
		// suspect: if Compose has started the container, its marks restore them.
		keys = BuildLabels
	}
	differing := maps.Clone(c.Labels)
	delete(differing, InheritedLabel)
	for _, key := range keys {
		delete(differing, key)
	}

	own, inherited, ignored := Labels{}, Labels{}, Labels{}
	for key, value := range c.Labels {
		_, differs := differing[key]
		switch {
		case key == InheritedLabel:
		case differs || c.isSetByTool(key, differing):
			own[key] = value
		case isReserved(key):
			ignored[key] = value
		case !strings.Contains(key, ","): // no selector can name such a key, and InheritedLabel cannot list it
			inherited[key] = value
		}
	}

	// An image with many labels must not displace those of the creator, or those that the daemon adds.
	own = UserLabels(own)
	return WithInherited(own, firstLabels(inherited, maxLabels-addedLabels-len(own))), UserLabels(ignored)
}

// NomadLabels returns the labels of the job and group of a Nomad task, or nil. Unless it is configured otherwise, Nomad
// puts them only in the task's environment, where they override those of the image.
func (c Container) NomadLabels() Labels {
	const allocation = nomadPrefix + "alloc_id"
	if c.Labels[allocation] == "" || slices.Contains(c.Inherited, allocation) {
		return nil
	}
	env := map[string]string{}
	for _, entry := range c.Env {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	_, l := Allocation(env)
	return l
}

// UnnamedImage returns the name of the image of a container that is removed when it ends and was given no name, or "".
func (c Container) UnnamedImage() string {
	if !c.AutoRemove || !isMadeUp(c.Name) {
		return ""
	}
	repository := withoutTag(c.Image)
	return repository[strings.LastIndexByte(repository, '/')+1:]
}

// Repository returns the reference of an image without its tag or digest. An ID is returned whole.
func Repository(reference string) string {
	if strings.HasPrefix(reference, "sha256:") {
		return reference
	}
	return withoutTag(reference)
}

func withoutTag(reference string) string {
	name, _, _ := strings.Cut(reference, "@")
	if colon := strings.LastIndexByte(name, ':'); colon > strings.LastIndexByte(name, '/') {
		return name[:colon]
	}
	return name
}

// IsNamedByLabels reports whether the labels of a container determine its service, rather than its name.
func IsNamedByLabels(service string, l Labels) bool {
	l = Own(l)
	named := slices.ContainsFunc(DefaultLabelOrder, func(key string) bool { return l[key] != "" && key != "name" })
	managed := Project(l) != "" || l["PODMAN_SYSTEMD_UNIT"] != ""
	return named || managed || HasLabelValue(service, l)
}

// Standalone returns labels that give a container of no project a service of its own, for the case that a project has the
// service that it would join. A label that chooses the service still does.
func Standalone(service string, l Labels, order []string) Labels {
	if Configured(l, order) != "" {
		return l
	}
	out := Labels{ServiceNameLabel: LabelValue("standalone-" + service)}
	maps.Copy(out, l)
	return out
}

// WithLasting adds labels that identify a container whose name changes with each run, unless its own labels determine its
// service. The last arguments are the results of [Container.NomadLabels] and [Container.UnnamedImage].
func WithLasting(service string, l, nomad Labels, unnamedImage string) Labels {
	added := nomad
	if unnamedImage != "" {
		added = Labels{UnnamedLabel: LabelValue(unnamedImage), ServiceNameLabel: LabelValue("unnamed-" + unnamedImage)}
	}
	if len(added) == 0 || IsNamedByLabels(service, l) {
		return l
	}
	out := Labels{}
	maps.Copy(out, l)
	maps.Copy(out, added)
	return out
}
