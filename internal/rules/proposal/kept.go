package proposal

import (
	"maps"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// The question whether to narrow the active rules of a service that the evidence does not need, and its choices. Narrow
// applies once and is never recorded, because it must not remove rules that are added later.
const (
	Wide   = "wide"
	Narrow = "narrow"
	Keep   = "keep"
)

// activeRules is an answer instead of a field of the request, because older daemons reject unknown fields.
const activeRules = "active-rules"

// WithoutActiveRules returns answers that also request policies from the evidence alone. These are for a caller that
// compares them with the active policies, and must not replace those.
func (a Answers) WithoutActiveRules() Answers {
	out := Answers{activeRules: "omit"}
	maps.Copy(out, a)
	return out
}

// KeepsActiveRules is false for the result of [Answers.WithoutActiveRules].
func (a Answers) KeepsActiveRules() bool { return a[activeRules] == "" }

// Pending describes an open question, what applies meanwhile, and how to answer it. all are the questions of its proposal.
func Pending(q api.Question, all []api.Question) string {
	wide := Wide + ":" + q.Service
	if slices.ContainsFunc(all, func(o api.Question) bool { return o.ID == wide }) {
		return q.Text + " The active rules stay until you generate with " + Flag(q)
	}
	if len(q.Evidence) == 0 {
		return q.Text + " To decide, generate with " + Flag(q)
	}
	return q.Text + " Only those get a new rule until you generate with " + Flag(q)
}
