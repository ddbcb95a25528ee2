package directory

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Host is the name of the peer "node" on a host that runs only containers.
const Host = "host"

// QuarantinePolicy is the name of the policies that confine a quarantined workload.
const QuarantinePolicy = "quarantine"

// Words supplies the names and terms of a platform to the code that composes a sentence or a command. Fields that
// identify something keep their stored names. The zero value has the stored names and the terms of Kubernetes.
type Words struct {
	display    func(identity.Service) string
	containers bool
}

// WordsOf returns the words for the services of a view that have run. It needs no directory. view may be nil.
func WordsOf(view *identity.View) Words {
	if view == nil {
		return Words{}
	}
	return Words{func(s identity.Service) string { return DisplayName(view, s) }, hasOnlyContainers(view)}
}

// Words returns the words for all services, including those that are only announced.
func (d *Directory) Words() Words {
	display := func(s identity.Service) string {
		if d.byName == nil && d.view.Remembered(s) != nil { // this spares building the entries
			return DisplayName(d.view, s)
		}
		return d.Display(s.String())
	}
	if d.view != nil {
		return Words{display, hasOnlyContainers(d.view)}
	}
	return Words{display, d.hasOnlyProjects()}
}

// hasOnlyContainers reports whether a view has containers of an engine, and no namespaces.
func hasOnlyContainers(view *identity.View) bool {
	isContainer := func(l identity.Labels) bool { return Project(l) != "" || l[ContainerLabel] != "" }
	if len(view.Workloads) == 0 {
		return slices.ContainsFunc(view.AllRemembered(), func(r *identity.Remembered) bool { return isContainer(r.Labels) })
	}
	return len(view.In(hostNamespace)) == len(view.Workloads) &&
		slices.ContainsFunc(view.Workloads, func(w *identity.Workload) bool { return isContainer(w.Labels) })
}

// Containers reports whether the platform has projects, containers and a host, and no namespaces, pods and cluster.
func (w Words) Containers() bool { return w.containers }

// LacksNamespace reports whether no workload of the platform can be in a namespace.
func (w Words) LacksNamespace(name string) bool { return w.containers && name != hostNamespace }

// Choose returns the phrase that fits the platform.
func (w Words) Choose(forPods, forContainers string) string {
	if w.containers {
		return forContainers
	}
	return forPods
}

// Pod returns "pod" or "container".
func (w Words) Pod() string { return w.Choose("pod", "container") }

// Namespace returns "namespace" or "project".
func (w Words) Namespace() string { return w.Choose("namespace", "project") }

// Node returns "node" or "host".
func (w Words) Node() string { return w.Choose(identity.Node.String(), Host) }

// Service returns the display name of a service.
func (w Words) Service(s identity.Service) string {
	if w.display == nil || s.Namespace != hostNamespace {
		return s.String()
	}
	return w.display(s)
}

// InSentence is like [Words.Service], and omits the namespace of a container without a project. Its result is no argument
// of a command, which would resolve it in the project of --namespace.
func (w Words) InSentence(s identity.Service) string {
	name := w.Service(s)
	if w.containers && s.Namespace == hostNamespace && name == s.String() {
		return s.Name
	}
	return name
}

// Name is [Words.Service] for a stored NAMESPACE/NAME. It returns any other name unchanged, so its result can be an
// argument of a command.
func (w Words) Name(name string) string {
	if base, found := strings.CutPrefix(name, hostNamespace+"/"); found {
		return w.Service(identity.Service{Namespace: hostNamespace, Name: base})
	}
	return name
}

// Names is [Words.Name] for a list.
func (w Words) Names(names []string) []string {
	out := slices.Clone(names)
	for i, name := range out {
		out[i] = w.Name(name)
	}
	return out
}

// End is like [Words.Name] for an end of a connection, which may also be the node.
func (w Words) End(name string) string {
	if name == identity.Node.String() {
		return w.Node()
	}
	return w.Name(name)
}

// Every returns "every pod of shop", or "every container" where there are no namespaces. namespace may be empty.
func (w Words) Every(namespace string) string {
	if w.containers && namespace == hostNamespace || namespace == "" {
		return "every " + w.Pod()
	}
	return "every pod of " + namespace
}

// Owner returns the project or the Compose service that consists of the containers with some labels, or "".
func Owner(l identity.Labels) string {
	project := Project(l)
	service := cmp.Or(l["com.docker.compose.service"], l["io.podman.compose.service"])
	switch {
	case project != "" && len(l) == 1:
		return project
	case project != "" && service != "" && len(l) == 2:
		return project + "/" + service
	}
	return ""
}

// Selection describes a selector that has an [Owner]. It returns "" for any other.
func Selection(s *metav1.LabelSelector) string {
	if s == nil || len(s.MatchExpressions) > 0 || Owner(s.MatchLabels) == "" {
		return ""
	}
	return "any container of " + Owner(s.MatchLabels)
}

// ServiceName returns the display name of a workload's service, for code that has no view. Unlike [DisplayName], it
// cannot know whether a namespace has a service with the same name.
func ServiceName(w *identity.Workload) string {
	return displayName(w.Service, Project(w.Labels), func(identity.Service) (string, bool) { return "", false })
}

// WorkloadName returns NAMESPACE/NAME of a workload for a sentence. A container of a project has the name that its engine
// shows, and a stand-in has that of its service.
func WorkloadName(w *identity.Workload) string {
	switch {
	case w.Namespace != hostNamespace || Project(w.Labels) == "":
		return w.Namespace + "/" + w.Name
	case w.Name == w.Service.Name:
		return ServiceName(w)
	}
	return w.Name
}
