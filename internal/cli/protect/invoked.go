package protect

import (
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/model/rollout"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
)

// This file makes the commands of a result begin as this invocation did, such as with "kubectl bulkhead".

func (r *run) invoked(s rollout.Sentence) rollout.Sentence {
	s.Text = r.env.Platform().Invoked(s.Text)
	s.Advice = r.invokedAdvice(s.Advice...)
	return s
}

func (r *run) invokedAdvice(list ...advice.Advice) []advice.Advice {
	list = slices.Clone(list)
	for i := range list {
		list[i].Command = r.env.Platform().Invoked(list[i].Command)
	}
	return list
}

// adaptCommands adapts the commands of the report.
func (r *run) adaptCommands() {
	invoked := r.env.Platform().Invoked
	adapt := func(x *rollout.Remedies) {
		x.Commands, x.Advice = cli.Names(x.Commands, invoked), r.invokedAdvice(x.Advice...)
	}
	for _, s := range r.Report.Services {
		for _, list := range [][]rollout.Blocker{s.Blockers, s.Narrowing, s.Accepted} {
			for i := range list {
				adapt(&list[i].Remedies)
			}
		}
	}
	for i := range r.Report.Denials {
		adapt(&r.Report.Denials[i].Remedies)
	}
	for _, step := range r.Report.Steps {
		step.Undo = invoked(step.Undo)
	}
	for i, note := range r.Report.Notes {
		r.Report.Notes[i] = invoked(note)
	}
	for i, w := range r.Report.Waits {
		r.Report.Waits[i].Reason = invoked(w.Reason)
		r.Report.Notes = append(r.Report.Notes, r.Report.Waits[i].Reason) // where scripts for v0.6.0 read it
	}
	r.Report.Commands = cli.Names(r.Report.Commands, invoked)
	r.Report.Next = invoked(r.Report.Next)
}
