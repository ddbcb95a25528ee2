package rollout

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// blockTwins blocks the stopped services whose generated policies would isolate a running one that is not part of the step.
// Such a policy selects labels that the other service has too, because it may be the same one under a new name. It reports
// whether it blocked any.
func (r *Run) blockTwins(step *Step, services []*Service, docs map[string][]Document) (blocked bool) {
	f := r.Facts
	for _, s := range services {
		if s.Stage != Learning || f.ModeOf(s.Name).Life == string(directory.Running) {
			continue
		}
		for _, other := range f.runningUnder(docs[s.Name]) {
			if !slices.Contains(step.Services, other) && len(f.Own(other)) == 0 {
				s.Block(nil, Blocker{
					Reason:   fmt.Sprintf("its policy would also isolate %s, which has its labels; protect that one first", f.Words.Name(other)),
					IfGone:   true,
					Commands: []string{command.ForgetFlows(f.Words.Name(s.Name)).String()},
				})
				blocked = true
			}
		}
	}
	return blocked
}

// runningUnder returns the services with a running workload that one of some policies isolates.
func (f *Facts) runningUnder(docs []Document) (services []string) {
	for _, d := range docs {
		p := ParseOne(d.Text)
		if p == nil || p.Spec.NoIsolation {
			continue
		}
		selector, err := metav1.LabelSelectorAsSelector(&p.Spec.PodSelector)
		for _, w := range f.Workloads {
			if err == nil && w.Namespace == p.Namespace && selector.Matches(labels.Set(w.Labels)) && !slices.Contains(services, w.Service) {
				services = append(services, w.Service)
			}
		}
	}
	return services
}
