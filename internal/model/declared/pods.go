package declared

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/kube"
)

// podReader is one call of [ReadPods].
type podReader struct {
	Declarations
	view     *identity.View
	services serviceIndex
	settings Settings
	byLabel  map[string][]Source // by the keys of their labels
	used     map[Source]bool
	links    map[string]*variables // by namespace; see serviceLinks

	// Settings can be large and have many users, so each is scanned once, after its users are known.
	layers map[part]*variables
	users  map[part][]user
	parts  []part // the keys of users, in the order of their first use
}

// ReadPods reads the environment, arguments and mounted files of pods. order is the configured label order.
func ReadPods(pods []corev1.Pod, settings Settings, v *identity.View, order []string) *Declarations {
	r := &podReader{
		view: v, services: indexServices(v), settings: settings,
		layers: map[part]*variables{}, users: map[part][]user{},
		byLabel: map[string][]Source{}, used: map[Source]bool{}, links: linksByNamespace(v),
	}
	for _, source := range settings.sources() {
		for label := range settings[source].Labels {
			r.byLabel[label] = append(r.byLabel[label], source)
		}
	}

	for i := range pods {
		p := &pods[i]
		if p.Spec.HostNetwork {
			continue
		}
		client := kube.Workload(p, order).Service
		for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
			r.readContainer(p, &c, client)
		}
	}
	r.readSettings()
	return &r.Declarations
}

func (r *podReader) dns(namespace string) clusterDNS {
	return clusterDNS{view: r.view, services: r.services, namespace: namespace}
}

func (r *podReader) readContainer(p *corev1.Pod, c *corev1.Container, client identity.Service) {
	env := environment{r.serviceLinks(p)}
	var parts []part
	for _, from := range c.EnvFrom {
		whole := part{prefix: from.Prefix}
		if from.ConfigMapRef != nil {
			whole.Source = Source{ConfigMap, p.Namespace, from.ConfigMapRef.Name}
		} else if from.SecretRef != nil {
			whole.Source = Source{Secret, p.Namespace, from.SecretRef.Name}
		}
		if r.has(whole.Source) {
			env = append(env, r.layer(whole))
			parts = append(parts, whole)
		}
	}

	own := newVariables()
	env = append(env, own)
	for _, v := range c.Env {
		for _, source := range r.byLabel[v.Value] {
			if source.Namespace == p.Namespace && v.Value != "app" && r.has(source) { // "app" is also a common name
				parts = append(parts, part{Source: source, fetched: true})
			}
		}
		if v.ValueFrom == nil {
			value, secret := env.expand(v.Value)
			own.set(v.Name, value, secret)
		} else if value, known := r.valueFrom(p, v.ValueFrom); known {
			own.set(v.Name, value, v.ValueFrom.SecretKeyRef != nil)
		}
	}
	var found Declarations
	found.readOwn(env, slices.Concat(c.Command, c.Args), ownSettings, r.dns(p.Namespace), client.String())
	found.readExecs(env, execsOf(c), r.dns(p.Namespace), client.String())
	r.add(client, &found)

	for _, used := range append(parts, r.mounted(p, c)...) {
		if r.users[used] == nil {
			r.parts = append(r.parts, used)
		}
		r.users[used] = append(r.users[used], user{client, env})
	}
}

// execsOf returns the probes and hooks that run in a container. The kubelet makes the others from outside of the pod.
func execsOf(c *corev1.Container) (out []Exec) {
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		if probe != nil && probe.Exec != nil {
			out = append(out, Exec{Name: "probe", Command: probe.Exec.Command})
		}
	}
	if c.Lifecycle != nil {
		for _, hook := range []*corev1.LifecycleHandler{c.Lifecycle.PostStart, c.Lifecycle.PreStop} {
			if hook != nil && hook.Exec != nil {
				out = append(out, Exec{Name: "lifecycle hook", Command: hook.Exec.Command})
			}
		}
	}
	return out
}

// has reports whether a ConfigMap or Secret is in the input, and records an unknown otherwise.
func (r *podReader) has(s Source) bool {
	_, found := r.settings[s]
	r.used[s] = true
	if !found && s.Name != "" && s.Name != "kube-root-ca.crt" { // every namespace has that one
		r.unknown(UnknownSettings, s.String(), "it is not in the input, and may name hosts")
	}
	return found
}

func (r *podReader) valueFrom(p *corev1.Pod, from *corev1.EnvVarSource) (value string, known bool) {
	var source Source
	var key string
	switch {
	case from.FieldRef != nil:
		return fieldOf(p, from.FieldRef.FieldPath)
	case from.ConfigMapKeyRef != nil:
		source = Source{ConfigMap, p.Namespace, from.ConfigMapKeyRef.Name}
		key = from.ConfigMapKeyRef.Key
	case from.SecretKeyRef != nil:
		source = Source{Secret, p.Namespace, from.SecretKeyRef.Name}
		key = from.SecretKeyRef.Key
	}
	if !r.has(source) {
		return "", false
	}

	value, known = r.settings[source].Values[key]
	if len(value) > maxExpansion {
		r.unknown(UnknownLimit, source.String(), "its value "+key+" is too long to be read as a variable")
		return "", false
	}
	return value, known
}

// fieldOf returns a value of the downward API, if the manifest determines it.
func fieldOf(p *corev1.Pod, path string) (value string, known bool) {
	field, key, _ := strings.Cut(strings.TrimSuffix(path, "']"), "['")
	switch field {
	case "metadata.name":
		return p.Name, true
	case "metadata.namespace":
		return p.Namespace, true
	case "metadata.labels":
		return p.Labels[key], true
	case "metadata.annotations":
		return p.Annotations[key], true
	case "status.podIP":
		return "localhost", true // the pod itself
	}
	return "", false
}

// mounted returns the files of ConfigMaps and Secrets that a container sees.
func (r *podReader) mounted(p *corev1.Pod, c *corev1.Container) (out []part) {
	for _, mount := range c.VolumeMounts {
		add := func(kind, name string, items []corev1.KeyToPath) {
			source := Source{kind, p.Namespace, name}
			if !r.has(source) {
				return
			}
			if len(items) == 0 {
				out = append(out, part{Source: source, mounted: true, file: mount.SubPath})
			}
			for _, item := range items {
				if mount.SubPath == "" || strings.HasPrefix(item.Path+"/", mount.SubPath+"/") {
					out = append(out, part{Source: source, mounted: true, file: item.Key})
				}
			}
		}

		for _, v := range p.Spec.Volumes {
			switch {
			case v.Name != mount.Name:
			case v.ConfigMap != nil:
				add(ConfigMap, v.ConfigMap.Name, v.ConfigMap.Items)
			case v.Secret != nil:
				add(Secret, v.Secret.SecretName, v.Secret.Items)
			case v.Projected != nil:
				for _, s := range v.Projected.Sources {
					if s.ConfigMap != nil {
						add(ConfigMap, s.ConfigMap.Name, s.ConfigMap.Items)
					} else if s.Secret != nil {
						add(Secret, s.Secret.Name, s.Secret.Items)
					}
				}
			}
		}
	}
	return out
}
