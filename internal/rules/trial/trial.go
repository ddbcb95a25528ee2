// Package trial builds and recognizes the policies of a trial, during which one service may make calls that the permanent
// policies deny.
//
// A trial consists of two ordinary policies whose only rule expires: one opens the egress of the service, and one opens
// the ingress of its servers. A new service has two more for its clients. A trial therefore needs no state or timer of its
// own, and Kubernetes RBAC decides who may start one. The policies isolate nothing and have the last priority of their kind,
// so Deny rules take precedence.
package trial

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Annotation marks the policies of a trial. Its value is the service, as NAMESPACE/NAME.
const Annotation = "bulkhead.dev/trial"

// MaxDuration is the longest trial.
const MaxDuration = 7 * 24 * time.Hour

// Trial permits the calls of a service for a limited time. The service need not exist yet.
type Trial struct {
	Service     identity.Service
	Job         string // if set, the trial covers only the pods of this Job
	Until       time.Time
	ClusterWide bool // servers in all namespaces admit the service, not only those in its own
	Clients     bool // the service may also be called
}

// jobLabel names the Job of a pod in every version of Kubernetes.
const jobLabel = "job-name"

// AsJob returns the trial for a Job that has the name of t's service. ok is false if t already covers that Job.
//
// The Job restore-20261228 belongs to the service restore, but a Deployment of that name does not. The kind of a future
// workload is unknown, so it needs both trials. Neither covers other workloads of restore.
func (t Trial) AsJob() (job Trial, ok bool) {
	name := t.Service.Name
	job = t
	job.Job, job.Clients = name, false
	job.Service = identity.ServiceOfPod(t.Service.Namespace, name, identity.Owner{Kind: "Job", Name: name}, nil, nil)
	return job, job.Service != t.Service && identity.LabelValue(name) == name
}

// Policies returns the policies for both ends of the calls from the service, and then those for the calls to it.
func (t Trial) Policies() []policy.Policy {
	pods := metav1.LabelSelector{MatchLabels: map[string]string{identity.ServiceLabel: identity.LabelValue(t.Service.Name)}}
	if t.Job != "" {
		pods.MatchLabels[jobLabel] = t.Job
	}
	namespace := &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: t.Service.Namespace}}
	rule := policy.Rule{Name: "trial", Action: policy.ActionAllow, Expires: t.Until}

	client := t.newPolicy("client", namespace)
	client.Spec.PodSelector = pods
	client.Spec.Egress = []policy.Rule{rule}

	servers := t.newPolicy("servers", &metav1.LabelSelector{})
	withService := rule
	withService.Peers = []policy.Peer{{PodSelector: &pods, NamespaceSelector: namespace}}
	servers.Spec.Ingress = []policy.Rule{withService}
	if !t.Clients {
		return []policy.Policy{client, servers}
	}

	server := t.newPolicy("server", namespace)
	server.Spec.PodSelector = pods
	server.Spec.Ingress = []policy.Rule{rule}

	clients := t.newPolicy("clients", &metav1.LabelSelector{})
	clients.Spec.Egress = []policy.Rule{withService}
	return []policy.Policy{client, servers, server, clients}
}

// newPolicy returns a policy without rules. namespaces applies only to a cluster-wide trial.
func (t Trial) newPolicy(side string, namespaces *metav1.LabelSelector) policy.Policy {
	p := policy.Policy{
		Kind:        policy.KindPolicy,
		Namespace:   t.Service.Namespace,
		Name:        namePrefix(t.Service) + side,
		Annotations: map[string]string{Annotation: t.Service.String()},
		Spec:        policy.Spec{NoIsolation: true},
	}
	if t.Job != "" {
		p.Name = namePrefix(identity.Service{Namespace: t.Service.Namespace, Name: t.Job}) + "job-" + side
	}
	if t.ClusterWide {
		p.Kind = policy.KindGlobalPolicy
		p.Namespace = ""
		p.Spec.NamespaceSelector = namespaces
		p.Spec.Priority = policy.MaxGlobalPriority
	}
	return p
}

// maxNameLength limits the readable part of a policy's name, in bytes.
const maxNameLength = 48

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// namePrefix returns a valid beginning of a policy's name that is unique to a service.
func namePrefix(s identity.Service) string {
	readable := notInName.ReplaceAllString(strings.ToLower(s.String()), "-")
	readable = readable[:min(len(readable), maxNameLength)]
	sum := sha256.Sum256([]byte(s.String()))
	return fmt.Sprintf("trial-%s-%x-", strings.Trim(readable, "-"), sum[:3])
}

// Overrides reports whether a policy has Deny rules that are evaluated after those of the trial.
func (t Trial) Overrides(p *policy.Policy) bool {
	laterPriority := !t.ClusterWide && p.Spec.Priority > policy.MaxPriority
	later := p.Spec.Tier == policy.BaselineTier || laterPriority
	denies := func(r policy.Rule) bool { return r.Action == policy.ActionDeny }
	return later && slices.ContainsFunc(slices.Concat(p.Spec.Ingress, p.Spec.Egress), denies)
}

// ServiceOf returns the service whose trial a policy belongs to, or "" if it is any other policy. The annotation alone is
// not enough: the policy must also isolate nothing and have a single Allow rule that expires. Commands leave trial
// policies out of their output and `protect` deletes them, which must never happen to a policy with a permanent effect.
func ServiceOf(p *policy.Policy) string {
	service := p.Annotations[Annotation]
	if service == "" || p.Shadow || !p.Spec.NoIsolation {
		return ""
	}
	rules := slices.Concat(p.Spec.Ingress, p.Spec.Egress)
	if len(rules) != 1 || rules[0].Action != policy.ActionAllow || rules[0].Expires.IsZero() {
		return ""
	}
	return service
}
