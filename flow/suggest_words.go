package flow

import (
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
)

// display returns the name of a service in a question.
func (s *suggester) display(svc identity.Service) string { return directory.DisplayName(s.view, svc) }

// words are the terms of a platform, for the choices of a question.
type words struct {
	everyPod   string
	everywhere string // all workloads
	outside    string // the clients of a port that is open to the outside
}

// wordsOf returns the terms that the user of a service knows. A project has neither pods nor a cluster.
func (s *suggester) wordsOf(svc identity.Service) words {
	if directory.ProjectOf(s.view, svc) != "" {
		return words{"every container", "every container of every project", "every outside address, and no further container"}
	}
	return words{"every pod", "every pod of every namespace", "every address outside the cluster, and no further workload"}
}
