package rollout

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Platform knows the platform better than the facts of one namespace or project do.
type Platform interface {
	Name(stored string) string // the shortest name that commands accept
	Containers() bool
}

// Words supplies the names and terms for the sentences and the advice of a run. The zero value has the stored names and the
// terms of Kubernetes.
type Words struct {
	directory directory.Words // it also names the future services of a project
	platform  Platform
}

// UseWordsOf makes the sentences and the advice of a run those of a platform.
func (f *Facts) UseWordsOf(p Platform) { f.Words = Words{f.directory().Words(), p} }

// Name returns the display name of a service, and any other text unchanged.
func (w Words) Name(stored string) string {
	if w.platform == nil {
		return stored
	}
	return w.platform.Name(w.directory.Name(stored))
}

// Service is [Words.Name] for a parsed name.
func (w Words) Service(s identity.Service) string { return w.Name(s.String()) }

// Names is [Words.Name] for a list.
func (w Words) Names(stored []string) (names []string) {
	for _, name := range stored {
		names = append(names, w.Name(name))
	}
	return names
}

// End is like [Words.Name] for an end of a call, which may also be the node.
func (w Words) End(stored string) string {
	if stored == policy.NetworkNode {
		return w.Node()
	}
	return w.Name(stored)
}

// Policy returns the kind and the display name of a policy.
func (w Words) Policy(key policy.Key) string {
	if key.Namespace == "" {
		return key.String()
	}
	return key.Kind + " " + w.Name(key.Namespace+"/"+key.Name)
}

// Choose returns the phrase that fits the platform.
func (w Words) Choose(forPods, forContainers string) string {
	if w.platform != nil && w.platform.Containers() {
		return forContainers
	}
	return forPods
}

// Pod returns "pod" or "container".
func (w Words) Pod() string { return w.Choose("pod", "container") }

// Namespace returns "namespace" or "project".
func (w Words) Namespace() string { return w.directory.Namespace() }

// Node returns "node" or "host".
func (w Words) Node() string { return w.Choose(policy.NetworkNode, directory.Host) }
