package desired

import (
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/internal/node/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// SourceName names the source of a policy for messages.
func SourceName(from string) string {
	switch from {
	case store.SourceAPI:
		return "bulkhead policy apply"
	case store.SourceKubernetes:
		return "the Kubernetes API"
	}
	return from
}

// changeThere says where a policy is changed.
func changeThere(from string) string {
	if from == store.SourceKubernetes {
		return "it with kubectl"
	}
	return "that file"
}

// where says how a policy is changed that this daemon does not own.
func where(h Policy, s store.PolicyRef) string {
	if h.From != store.SourceKubernetes {
		return fmt.Sprintf("%s is managed by %s; remove it there", s, h.From)
	}
	command := "kubectl delete " + strings.ToLower(s.Kind) + " " + s.Name
	if s.Kind == policy.KindPolicy {
		command = "kubectl delete policies.bulkhead.dev " + s.Name
	}
	if s.Namespace != "" {
		command += " -n " + s.Namespace
	}
	return fmt.Sprintf("%s is managed by the Kubernetes API; remove it there: %s", s, command)
}
