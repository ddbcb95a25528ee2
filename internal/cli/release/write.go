package release

import (
	"fmt"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/model/patch"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/effect"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// newWriter returns a writer that edits only the policies in a directory. namespace is that of the policies that
// name none.
func (c *checker) newWriter(dir, namespace string) (*permit.Writer, error) {
	files, err := folder.Read(dir)
	if err != nil {
		return nil, err
	}
	parsed, err := patch.ParseFolder(&api.Folder{Files: files, Namespace: namespace})
	if err != nil {
		return nil, err
	}
	return permit.New(parsed.Options(c.after.view, c.after.all, time.Now())), nil
}

// plan adds the rules for a call, or returns the obstacle. Without a directory, it only looks for a Deny rule.
func (c *checker) plan(call declared.Call, reason string) error {
	if c.writer != nil {
		for _, w := range []*identity.Workload{call.Client, call.Server} {
			if c.isNew(w) && !c.world.stateless && !c.world.remembered[w.Service.String()] {
				c.prepared[w.Service] = true
			}
		}
		return c.writer.Allow(call.Intent(reason))
	}
	decision := c.after.set.Evaluate(c.after.view, call.Connection())
	for _, d := range []policy.Direction{policy.Egress, policy.Ingress} {
		if side := decision.Side(d); side.Verdict != policy.Allow && side.Rule != "" {
			return fmt.Errorf("rule %s denies it; edit that rule", side.Rule)
		}
	}
	return nil
}

// planOpenEnds gives each prepared service the rules for its declared calls at its own end, although that is still open.
// If its namespace is closed before its first run, no traffic shows what it needs.
func (c *checker) planOpenEnds(all []dependency) {
	if len(c.prepared) == 0 {
		return
	}

	written := c.written()
	for _, d := range all {
		calls := d.calls(d.ports)
		isFact := !d.hint && d.obstacle == "" && !d.onlyServer && len(calls) == 1 && calls[0].Port != 0
		if !isFact {
			continue
		}

		intent := calls[0].Intent(d.reason)
		intent.Ahead = true
		if w := d.ends.Client; w != nil && c.prepared[w.Service] {
			intent.Only = append(intent.Only, policy.Egress)
		}
		if w := d.ends.Server; w != nil && c.prepared[w.Service] {
			intent.Only = append(intent.Only, policy.Ingress)
		}
		if intent.Only != nil && written.allows(calls[0]) {
			_ = c.writer.Allow(intent) // the release does not depend on this rule
		}
	}
}

// written returns the state after the release, with the rules that are planned so far.
func (c *checker) written() *state {
	s := *c.after
	s.set = effect.Permanent(c.writer.Result())
	return &s
}

// recordAnswers records who may call each published port of the release, so that neither "policy generate" nor protect
// asks again. An answer is recorded only if the policies implement it. Opening a load balancer implies one.
func (c *checker) recordAnswers() error {
	written := c.written()
	recorded := proposal.Recorded(c.after.set.Policies()...)
	for _, e := range c.after.entrances(c.release) {
		fromWorld := declared.Call{Outside: declared.World(), Server: e.server, Protocol: e.port.Protocol, Port: e.port.Port}
		choice := c.answers[e.question()]
		if choice == "" && written.allows(fromWorld) && !c.after.allows(fromWorld) {
			choice = "outside"
		}

		implemented := written.allows(fromWorld) == (choice == "outside")
		if choice == "nobody" {
			implemented = !written.admitsOutside(e.server, e.port)
		}
		for _, network := range networksOf(choice) {
			fromNetwork := fromWorld
			fromNetwork.Outside = network
			implemented = implemented && written.allows(fromNetwork)
		}
		if choice != recorded[e.question()] && implemented {
			if err := c.writer.Record(e.server, e.question(), choice); err != nil {
				return err
			}
		}
	}
	return nil
}

// HasEdits reports whether [Report.Write] has a rule or an answer to write.
func (r *Report) HasEdits() bool { return len(r.edits) > 0 }

// Write adds the missing rules to the policy files in a directory, and returns the files that it changed. A policy
// that is not there yet gets a file. If a rule cannot be added, no file is changed.
func (r *Report) Write(dir string) ([]string, error) {
	return folder.Write(dir, patch.Texts(r.edits))
}
