// Package release checks manifests against policies before they are deployed. [Read] parses the Kubernetes manifests
// or the Compose file of a release, a [World] is what runs now, and [Check] reports what the release would break, with
// the rules that it lacks. Like the rest of "policy simulate", it assumes that every service is in mode enforce.
package release

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/model/routes"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Manifests is the content of a set of files.
type Manifests struct {
	Inventory   *kube.Inventory
	PolicyFiles []api.File // the files that have policies

	pods       []corev1.Pod // one of each controller, with the values of ConfigMaps in its environment
	workloads  []identity.Workload
	listed     []api.Workload // from the output of "bulkhead workloads"
	namespace  string         // the namespace of the objects that name none
	routes     []routes.Object
	projects   []project
	configMaps map[identity.Service]map[string]string
}

// Read parses files. namespace applies to the objects that name none, and to a Compose file without a project name.
func Read(files []api.File, namespace string) (*Manifests, error) {
	m := &Manifests{configMaps: map[identity.Service]map[string]string{}}
	reader := kube.NewReader()
	reader.Namespace = cmp.Or(namespace, corev1.NamespaceDefault)
	reader.OnOther(func(group, kind string, decode func(any) error) (bool, error) {
		return m.takeObject(group, kind, reader.Namespace, decode)
	})
	var errs []error
	for _, f := range files {
		taken, err := m.takeFile(f, namespace)
		errs = append(errs, err)
		if taken {
			continue
		}
		added := reader.Add(f.Name, []byte(f.Data))
		if added.Policies {
			m.PolicyFiles = append(m.PolicyFiles, f)
		}
	}
	var err error
	m.Inventory, err = reader.Inventory()
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	m.namespace = reader.Namespace
	return m, m.readWorkloads()
}

// Deploys reports whether the files have workloads or routes.
func (m *Manifests) Deploys() bool { return len(m.workloads)+len(m.routes)+len(m.projects) > 0 }

// takeFile reads a list of workloads or a Compose file. taken is false for any other file, which has Kubernetes objects.
func (m *Manifests) takeFile(f api.File, projectName string) (taken bool, err error) {
	if err := offline.RejectListing(f.Name, []byte(f.Data)); err != nil {
		return true, err
	}
	if list, isExport := offline.Export([]byte(f.Data)); isExport {
		m.listed = append(m.listed, list...)
		return true, nil
	}
	if !isCompose(f) {
		return false, nil
	}
	p, err := readProject(f, projectName)
	m.projects = append(m.projects, p)
	return true, err
}

// takeObject reads a route or a ConfigMap. taken is false for any other object.
func (m *Manifests) takeObject(group, kind, namespace string, decode func(any) error) (taken bool, err error) {
	switch {
	case routes.Reads(group, kind):
		var o routes.Object
		err := decode(&o)
		o.Metadata.Namespace = cmp.Or(o.Metadata.Namespace, namespace)
		m.routes = append(m.routes, o)
		return true, err
	case group == "" && kind == "ConfigMap":
		var c corev1.ConfigMap
		if decode(&c) != nil {
			return false, nil // an invalid ConfigMap is not an error, because it is read only to find host names
		}
		m.configMaps[identity.Service{Namespace: cmp.Or(c.Namespace, namespace), Name: c.Name}] = c.Data
		return true, nil
	}
	return false, nil
}

// policies parses the policies in the files.
func (m *Manifests) policies() (out []policy.Policy, err error) {
	unplaced := map[string]bool{} // the policies that name no namespace, by file, kind and name
	for _, d := range m.Inventory.Policies {
		unplaced[d.File+" "+d.Kind+" "+d.Name] = !strings.Contains(d.Name, "/")
	}
	var errs []error
	for _, f := range m.PolicyFiles {
		list, err := offline.Policies(f)
		errs = append(errs, err)
		for _, p := range list {
			if p.Namespace != "" && unplaced[f.Name+" "+p.Kind+" "+p.Name] {
				p.Namespace = m.namespace
			}
			out = append(out, p)
		}
	}
	return out, errors.Join(errs...)
}

// readWorkloads keeps one pod of each controller.
func (m *Manifests) readWorkloads() error {
	if err := m.Inventory.Complete(); err != nil {
		return err
	}
	owners := map[string]bool{}
	for i, pod := range m.Inventory.Pods {
		if refs := pod.OwnerReferences; len(refs) > 0 {
			owner := refs[0].Kind + " " + pod.Namespace + "/" + refs[0].Name
			if owners[owner] {
				continue
			}
			owners[owner] = true
		}
		m.pods = append(m.pods, m.withConfigMaps(pod))
		m.workloads = append(m.workloads, m.Inventory.Workloads[i])
	}
	return nil
}

// withConfigMaps adds a container whose environment has the values that a pod takes from the ConfigMaps in the files.
func (m *Manifests) withConfigMaps(pod corev1.Pod) corev1.Pod {
	data := func(name string) map[string]string {
		return m.configMaps[identity.Service{Namespace: pod.Namespace, Name: name}]
	}
	var values corev1.Container
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, from := range c.EnvFrom {
			if from.ConfigMapRef != nil {
				values.Env = append(values.Env, environment(data(from.ConfigMapRef.Name))...)
			}
		}
		for _, v := range c.Env {
			if v.ValueFrom != nil && v.ValueFrom.ConfigMapKeyRef != nil {
				ref := v.ValueFrom.ConfigMapKeyRef
				values.Env = append(values.Env, corev1.EnvVar{Name: v.Name, Value: data(ref.Name)[ref.Key]})
			}
		}
	}
	pod.Spec.Containers = append(slices.Clip(pod.Spec.Containers), values)
	return pod
}

func environment(values map[string]string) (out []corev1.EnvVar) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		out = append(out, corev1.EnvVar{Name: name, Value: values[name]})
	}
	return out
}
