package relocate

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// renamesService reports whether a key of the map has the form PROJECT/SERVICE.
func (m Map) renamesService() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(m)), func(from string) bool { return strings.Contains(from, "/") })
}

// serviceRename gives a service of Compose another name in its project.
type serviceRename struct{ project, from, to string }

func (m Map) serviceRename() (r serviceRename, _ error) {
	var project string
	for from, to := range m {
		r.project, r.from, _ = strings.Cut(from, "/")
		project, r.to, _ = strings.Cut(to, "/")
	}
	if len(m) > 1 || project != r.project || r.from == "" || r.to == "" || len(content.IsLabelValue(r.to)) > 0 {
		return r, fmt.Errorf("to rename a service, give only one --map, such as %s/web=%[1]s/front", r.project)
	}
	return r, nil
}

// withRenamedService returns the policies that select a service or have it as a peer, with its new name instead. They keep
// their own names, so that applying them replaces the originals.
func (m Map) withRenamedService(list []policy.Policy) (out []policy.Policy, _ error) {
	r, err := m.serviceRename()
	if err != nil {
		return nil, err
	}
	for _, p := range list {
		if renamed := r.policy(p); !reflect.DeepEqual(renamed.Spec, p.Spec) {
			mapReasons(&p, &renamed, func(peer policy.Peer, _ policy.Direction) policy.Peer { return r.peer(peer) })
			out = append(out, renamed)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("no policy of the input names the service %s/%s", r.project, r.from)
	}
	return out, nil
}

func (r serviceRename) policy(p policy.Policy) policy.Policy {
	out := p
	out.Spec.PodSelector = *r.selector(&p.Spec.PodSelector)
	for _, d := range directions {
		rules := slices.Clone(p.Rules(d))
		for i := range rules {
			rules[i].Peers = slices.Clone(rules[i].Peers)
			for j, peer := range rules[i].Peers {
				rules[i].Peers[j] = r.peer(peer)
			}
		}
		setRules(&out, d, rules)
	}
	return out
}

func (r serviceRename) peer(p policy.Peer) policy.Peer {
	p.PodSelector = r.selector(p.PodSelector)
	return p
}

// selector maps a selector, which may be nil. Without the project, a name such as db also stands for the services of others.
func (r serviceRename) selector(s *metav1.LabelSelector) *metav1.LabelSelector {
	inProject := s != nil && directory.Project(s.MatchLabels) == r.project
	mapped := func(key, value string) string {
		switch {
		case inProject && strings.HasSuffix(key, ".compose.service") && value == r.from:
			return r.to
		case key == identity.ServiceLabel && value == r.project+"-"+r.from:
			return r.project + "-" + r.to
		}
		return value
	}
	return mapValues(mapValues(s, metav1.LabelSelectorOpIn, mapped), metav1.LabelSelectorOpNotIn, mapped)
}
