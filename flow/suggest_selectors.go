package flow

import (
	"cmp"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// selector has the label selectors of one service.
type selector struct {
	plain  metav1.LabelSelector // with the workloads' own labels; see [identity.Selectors.Of]
	exact  bool                 // plain matches no other service
	native metav1.LabelSelector // see [identity.Selectors.Native]
	doubt  string               // see [identity.Selectors.Doubt]
	job    string               // see [directory.GuessedJob]
}

// selectors caches label selectors, because every edge needs those of both ends.
type selectors struct {
	namespaces map[string]*identity.Selectors
	own        map[identity.Service]selector
	behind     map[string]*trackGroup           // by namespace/name of the Service
	tracks     map[identity.Service]*trackGroup // the group of interchangeable services that each service belongs to
}

func (s *suggester) selectorsIn(namespace string) *identity.Selectors {
	if s.namespaces[namespace] == nil {
		s.namespaces[namespace] = s.view.Selectors(namespace, s.LabelOrder)
	}
	return s.namespaces[namespace]
}

func (s *suggester) selectorsOf(svc identity.Service) selector {
	sel, known := s.own[svc]
	if !known {
		x := s.selectorsIn(svc.Namespace)
		sel.plain, sel.exact = x.Of(svc)
		sel.native = x.Native(svc)
		sel.job = directory.GuessedJob(s.view, svc)
		sel.doubt = cmp.Or(x.Doubt(svc), runDoubt(sel.job))
		s.own[svc] = sel
	}
	return sel
}

// selectorOf returns the selector for a service's workloads in the output's format. If a NetworkPolicy cannot select
// exactly those, it returns the stable labels that they share, and false.
func (s *suggester) selectorOf(svc identity.Service) (sel metav1.LabelSelector, exact bool) {
	all := s.selectorsOf(svc)
	if s.Format == Kubernetes {
		return all.plain, all.exact
	}
	return all.native, true
}

// missingLabel explains why a NetworkPolicy cannot select a service, and names the label to add.
func missingLabel(svc identity.Service) string {
	return fmt.Sprintf("no labels distinguish %s from other workloads in a NetworkPolicy; add the label %s=%s to its pod template",
		svc, identity.ServiceNameLabel, identity.LabelValue(svc.Name))
}

// doubts returns a line for each service with traffic whose selector may not cover exactly its future workloads.
func (s *suggester) doubts() (out []string) {
	for _, svc := range s.services() {
		if !s.isKnown(svc) || len(s.in[svc])+len(s.out[svc]) == 0 {
			continue
		}
		if doubt := s.selectorsOf(svc).doubt; doubt != "" {
			out = append(out, fmt.Sprintf("Check the selector of %s: %s.", s.display(svc), doubt))
		}
	}
	return out
}
