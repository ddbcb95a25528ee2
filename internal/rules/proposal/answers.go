// Package proposal has what the generator and the commands share about an [api.Proposal]: the answers to its
// questions, and its description as text.
//
// An answer is recorded in an annotation of the policy that implements it. It therefore needs no store of its own: it
// reaches every node with the policy, belongs to whoever may write that policy, and follows it into Git and through a
// rollback.
package proposal

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Annotation lists the answers for the services of a policy, as in "published:db:TCP/5432=nobody". Its IDs have no
// namespace, so a policy cannot answer for a service of another one.
const Annotation = "bulkhead.dev/answers"

// Proxy is the kind of question that asks whether a service may call backends that are added in the future.
const Proxy = "proxy"

// Unidentified is the kind of question about the clients of a service that may be workloads which were never identified.
const Unidentified = "unidentified"

// Ended is the kind of question about services that may be runs of one job, one of which has ended. Runs get no policy, so the other policies
// of their namespace record the answer.
const Ended = "ended"

// The kinds of question about the outside peers on one port of a service.
const (
	Published = "published" // who may call it
	Hosts     = "hosts"     // whom it may call
)

// The kinds of question about a range of ports. Their IDs end with a protocol.
const (
	Ports       = "ports"        // on which a service is called
	RemotePorts = "remote-ports" // on which it calls outside hosts
)

// Answers has the name of a choice for each question ID.
type Answers map[string]string

// ID returns the ID of a question. port is empty if the question is about the whole service.
func ID(kind string, service identity.Service, port string) string {
	return strings.TrimSuffix(kind+":"+service.String()+":"+port, ":")
}

// Subject is the meaning of a question's ID.
type Subject struct {
	Kind    string
	Service string // namespace/name; for a shared policy, its name
	Detail  string // the port, such as "TCP/443", or the kind of that policy; empty for a whole service
}

// ParseID is the inverse of [ID]. Missing parts are empty.
func ParseID(id string) (s Subject) {
	s.Kind, id, _ = strings.Cut(id, ":")
	s.Service, s.Detail, _ = strings.Cut(id, ":")
	return s
}

// ServiceOf returns the service, as namespace/name, that a question ID is about.
func ServiceOf(id string) string { return ParseID(id).Service }

// ShownID returns the ID of a question, or a value of --accept or --answer, with the name that show returns for its service.
func ShownID(value string, show func(string) string) string {
	id, _, _ := strings.Cut(value, "=")
	service := ServiceOf(id)
	if isAboutPolicy := strings.HasPrefix(id, Wide+":"+service+":"); isAboutPolicy {
		return value
	}
	return strings.Replace(value, ":"+service, ":"+show(service), 1)
}

// Parse reads answers in the form ID=CHOICE.
func Parse(list []string) (Answers, error) {
	out := Answers{}
	for _, item := range list {
		id, choice, _ := strings.Cut(item, "=")
		if choice == "" || !strings.Contains(ServiceOf(id), "/") {
			return nil, fmt.Errorf("%q: want QUESTION=CHOICE, such as published:shop/db:TCP/5432=nobody", item)
		}
		out[id] = choice
	}
	return out, nil
}

// Recorded returns the answers in the annotations of policies. Later policies take precedence.
func Recorded(policies ...*policy.Policy) Answers {
	out := Answers{}
	for _, p := range policies {
		for item := range strings.FieldsSeq(p.Annotations[Annotation]) {
			kind, rest, _ := strings.Cut(item, ":")
			if subject, choice, found := strings.Cut(rest, "="); found && choice != Narrow {
				out[kind+":"+p.Namespace+"/"+subject] = choice
			}
		}
	}
	return out
}

// Of returns the answers that are about one service.
func (a Answers) Of(service string) Answers {
	out := Answers{}
	for id, choice := range a {
		if ServiceOf(id) == service {
			out[id] = choice
		}
	}
	return out
}

// AboutEnded returns the answers of the kind [Ended] in a namespace.
func (a Answers) AboutEnded(namespace string) Answers {
	out := Answers{}
	for id, choice := range a {
		if strings.HasPrefix(id, Ended+":"+namespace+"/") {
			out[id] = choice
		}
	}
	return out
}

// List returns the answers in the form ID=CHOICE, sorted.
func (a Answers) List() (out []string) {
	for _, id := range slices.Sorted(maps.Keys(a)) {
		out = append(out, id+"="+a[id])
	}
	return out
}

// AnnotationValue returns the value of [Annotation] for a policy in a namespace.
func (a Answers) AnnotationValue(namespace string) string {
	items := a.List()
	for i, item := range items {
		items[i] = strings.Replace(item, ":"+namespace+"/", ":", 1)
	}
	return strings.Join(items, " ")
}

// Check returns an error for an answer that is not a choice of its question. It also returns the IDs of the answers
// that belong to none of the questions. show returns the name of a service for the error.
func (a Answers) Check(questions []api.Question, show func(string) string) (unasked []string, err error) {
	for _, id := range slices.Sorted(maps.Keys(a)) {
		i := slices.IndexFunc(questions, func(q api.Question) bool { return q.ID == id })
		if i < 0 {
			unasked = append(unasked, id)
			continue
		}
		if names := ChoiceNames(questions[i]); !slices.Contains(names, a[id]) {
			if questions[i].Networks {
				names = append(names, "or CIDRs without host bits, as in "+NetworksExample)
			}
			if IsAboutRange(id) {
				names = append(names, "or another range")
			}
			return nil, fmt.Errorf("answer %s=%s: want one of %s", ShownID(id, show), a[id], strings.Join(names, ", "))
		}
	}
	return unasked, nil
}

// ChoiceNames returns the valid answers to a question.
func ChoiceNames(q api.Question) (out []string) {
	for _, c := range q.Choices {
		out = append(out, c.Name)
	}
	return out
}
