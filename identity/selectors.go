package identity

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/naming"
)

// Selectors chooses label selectors for the services of one namespace, including services without a running
// workload. It indexes the namespace once, so that choosing a selector does not visit every workload.
type Selectors struct {
	order     []string
	byService map[Service][]*labelSet
	byLabel   map[listKey][]*labelSet
	facts     map[Service]serviceFacts
}

// serviceFacts has the properties of the present and past workloads of a service, apart from the values of their labels.
type serviceFacts struct {
	keys       map[string]bool // the keys of all labels that any of its workloads had
	varying    []string        // see Remembered.Varying
	successor  string          // see Remembered.Successor
	running    bool            // it has a workload
	runs       bool            // see Remembered.Runs
	controlled bool            // a controller replaces its workloads under one name
}

func (f serviceFacts) isJob() bool {
	return f.keys["job-name"] || f.keys["batch.kubernetes.io/job-name"]
}

// isPlainJob reports whether the service is a Job, and no controller of long-running workloads has managed it.
func (f serviceFacts) isPlainJob() bool { return f.isJob() && !f.controlled }

// labelSet holds either the labels of a service's running workloads or the labels shared by all its past workloads.
type labelSet struct {
	service    Service
	labels     Labels
	remembered bool
}

// Selectors indexes a namespace. order lists the preferred labels; nil means [DefaultLabelOrder].
func (v *View) Selectors(namespace string, order []string) *Selectors {
	if len(order) == 0 {
		order = DefaultLabelOrder
	}
	x := &Selectors{order: order, byService: map[Service][]*labelSet{}, byLabel: map[listKey][]*labelSet{}}
	x.facts = map[Service]serviceFacts{}
	for _, w := range v.In(namespace) {
		if w.HostNetwork { // selectors never match host-network workloads
			continue
		}
		sets := x.byService[w.Service]
		if len(sets) == 0 || !maps.Equal(sets[len(sets)-1].labels, w.Labels) {
			x.add(&labelSet{service: w.Service, labels: w.Labels})
		}
	}
	if v.registry != nil {
		for _, r := range v.registry.in(namespace) {
			x.add(&labelSet{service: r.Service(), labels: r.Labels, remembered: true})
			x.remember(r)
		}
	}
	return x
}

func (x *Selectors) remember(r *Remembered) {
	x.noteKeys(r.Service(), slices.Values(r.Varying), false)
	facts := x.facts[r.Service()]
	facts.varying = r.Varying
	facts.successor = r.Successor
	facts.runs = r.Runs || facts.isPlainJob()
	x.facts[r.Service()] = facts
}

func (x *Selectors) noteKeys(s Service, keys iter.Seq[string], running bool) {
	facts := x.facts[s]
	if facts.keys == nil {
		facts.keys = map[string]bool{}
	}
	for key := range keys {
		facts.keys[key] = true
		facts.controlled = facts.controlled || naming.IsControllerLabel(key)
	}
	facts.running = facts.running || running
	x.facts[s] = facts
}

func (x *Selectors) add(set *labelSet) {
	x.noteKeys(set.service, maps.Keys(set.labels), !set.remembered)
	x.byService[set.service] = append(x.byService[set.service], set)
	if set.remembered && len(x.byService[set.service]) > 1 {
		return // index only the running workloads of a service that has any
	}
	for k, v := range set.labels {
		x.byLabel[listKey{k, v}] = append(x.byLabel[listKey{k, v}], set)
	}
}

// matching yields the label sets that a non-empty selector matches.
func (x *Selectors) matching(selector Labels) func(yield func(*labelSet) bool) {
	var shortest []*labelSet // a match is in the list of every term, so the shortest list is enough
	first := true
	for k, v := range selector {
		if list := x.byLabel[listKey{k, v}]; first || len(list) < len(shortest) {
			shortest = list
			first = false
		}
	}
	return func(yield func(*labelSet) bool) {
		for _, set := range shortest {
			if set.labels.hasAll(selector) && !yield(set) {
				return
			}
		}
	}
}

// shared returns the labels that the running workloads of a service have in common, except for those that differed
// between its past workloads. If none runs, it returns the remembered labels. Those of an image are left out, because any
// image can have them.
func (x *Selectors) shared(s Service) (shared Labels) {
	for i, set := range x.byService[s] {
		if i == 0 {
			shared = maps.Clone(naming.Own(set.labels))
		} else if !set.remembered {
			shared = intersect(shared, naming.Own(set.labels))
		}
	}
	for _, key := range x.facts[s].varying {
		delete(shared, key)
	}
	return shared
}

// Cluster returns the labels that an operator sets on all pods of a clustered application,
// including helpers such as the jobs that clone a new member. It is empty if s has no such labels.
func (x *Selectors) Cluster(s Service) Labels {
	out := Labels{}
	for k, v := range x.shared(s) {
		if !naming.ClusterKey.MatchString(k) || !naming.Selectable(v) {
			continue
		}
		// A key without a domain, as in "cluster: prod", may name the Kubernetes cluster, so its value must equal the
		// whole service name.
		namesPrefix := strings.Contains(k, "/") && strings.HasPrefix(s.Name, v+"-")
		if v == s.Name || namesPrefix {
			out[k] = v
		}
	}
	return out
}
