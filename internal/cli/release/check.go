package release

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/declared"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/proposal"
)

// Options adjust a check.
type Options struct {
	// FindService resolves a name in an answer that the release and the running workloads do not know. It may be nil.
	FindService func(name string) (directory.Match, error)

	Only    bool             // the policies of the release replace all others
	Dir     string           // the directory for [Report.Write], if any
	Answers proposal.Answers // they replace those that the policies record
}

// choices has the answers of each kind of question that matters to a check.
var choices = map[string][]string{
	proposal.Published: {"outside", "addresses", "nobody"},
	"declared":         {unusedChoice},
	"scraper":          {"observed", "ports", "all"},
}

// ParseAnswers reads answers in the form QUESTION=CHOICE. The list may also have answers for protect, and for other projects.
func ParseAnswers(list []string) (proposal.Answers, error) {
	answers, err := proposal.Parse(list)
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		kind, _, _ := strings.Cut(id, ":")
		isNetworks := kind == proposal.Published && proposal.Networks(answers[id]) != nil
		if choices[kind] != nil && !slices.Contains(choices[kind], answers[id]) && !isNetworks {
			want := strings.Join(choices[kind], ", ")
			if kind == proposal.Published {
				want += ", or CIDRs without host bits, as in " + proposal.NetworksExample
			}
			return nil, fmt.Errorf("answer %q: want one of %s", id, want)
		}
	}
	return answers, err
}

// storedAnswers returns the answers under the stored names of their services.
func storedAnswers(o *Options, services *directory.Directory) (proposal.Answers, error) {
	find := func(name string) (directory.Match, error) {
		m, err := services.One(name)
		if err != nil && o.FindService != nil { // the state lacks the labels of stopped services
			if known, knownErr := o.FindService(name); knownErr == nil && len(known.Services) == 1 {
				return known, nil
			}
		}
		return m, err
	}

	out := proposal.Answers{}
	for _, id := range slices.Sorted(maps.Keys(o.Answers)) {
		parts := strings.Split(id, ":")
		m, err := find(parts[1])
		var unresolved *directory.Error
		if choices[parts[0]] == nil || errors.As(err, &unresolved) && !unresolved.Ambiguous { // its question never comes up
			out[id] = o.Answers[id]
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("answer %q: %w", id, err)
		}
		parts[1] = m.Services[0].Service.String()

		// The question about a declared call names its server too, which need not be a service.
		if parts[0] == "declared" && len(parts) > 2 {
			if m, err := find(parts[2]); err == nil && m.By == directory.ByName {
				parts[2] = m.Services[0].Service.String()
			}
		}
		out[strings.Join(parts, ":")] = o.Answers[id]
	}
	return out, nil
}

// checker is one call of [Check].
type checker struct {
	world         *World
	release       content
	before, after *state
	deployed      []identity.Service // sorted as in the manifests
	answers       proposal.Answers
	unasked       proposal.Answers // the given answers whose question has not come up
	words         directory.Words
	dir           string         // see Options.Dir
	writer        *permit.Writer // nil without a directory

	report   *Report
	unknowns unknowns
	// checked has the calls that need no further report. A key without a port stands for any call between its ends.
	checked map[api.Dependency]bool
	// prepared has the services that have never run, and for whose calls the writer adds rules.
	prepared map[identity.Service]bool
}

// Check evaluates a release in a world.
func Check(m *Manifests, w *World, o Options) (*Report, error) {
	c, err := newChecker(m, w, o)
	if err != nil {
		return nil, err
	}
	for _, service := range c.deployed {
		c.checkPolicies(service)
		c.checkNew(service)
	}

	// Facts come first, so that a call is a hint only if nothing else declares it.
	named := c.named()
	all := slices.Concat(named, c.lookups(named), c.upstreams(), c.routed(), c.published(), c.observed(), c.implied())
	for _, hints := range []bool{false, true} {
		for _, d := range all {
			if d.hint == hints {
				c.check(d)
			}
		}
	}

	for _, service := range c.deployed {
		if declared.InMesh(c.after.workloads[service][0]) {
			c.unknowns.add(declared.UnknownMesh, "namespace "+service.Namespace,
				"calls within its ambient mesh are checked only on the tunnel's port, which reaches all other ports")
		}
	}
	if err := c.checkStages(m.objects(), all); err != nil {
		return nil, err
	}
	c.report.Workloads = len(c.deployed)
	c.report.after = c.after
	c.report.Unasked = c.unasked.List()
	c.report.setUnknowns(c.unknowns)
	if c.writer != nil {
		c.planOpenEnds(all)
		if err := c.recordAnswers(); err != nil {
			return nil, err
		}
		c.report.edits, err = c.writer.Edits()
	}
	return c.report, err
}

// answer returns the choice for a question that has come up, or "".
func (c *checker) answer(id string) string {
	delete(c.unasked, id)
	return c.answers[id]
}

func newChecker(m *Manifests, w *World, o Options) (c *checker, err error) {
	c = &checker{world: w, dir: o.Dir, report: newReport(m), checked: map[api.Dependency]bool{}, prepared: map[identity.Service]bool{}}
	if c.release, err = m.deployed(w); err != nil {
		return nil, err
	}
	c.unknowns = slices.Concat(w.unknowns, c.release.unknowns)
	for i := range c.release.containers {
		c.release.containers[i].InRelease = true
	}
	for _, workload := range lastOfEach(c.release.workloads, func(w identity.Workload) any { return w.Service }) {
		c.deployed = append(c.deployed, workload.Service)
	}

	now := w.current()
	next := now.with(c.release)
	if o.Only {
		next.policies = c.release.policies
	}
	if c.before, err = newState(now); err != nil {
		return nil, err
	}
	if c.after, err = newState(next); err != nil {
		return nil, err
	}
	c.report.Services = directory.OfView(c.after.view)
	c.words = c.report.Services.Words()
	if o.Answers, err = storedAnswers(&o, c.report.Services); err != nil {
		return nil, err
	}
	c.answers = proposal.Recorded(c.after.set.Policies()...)
	maps.Copy(c.answers, o.Answers)
	c.unasked = maps.Clone(o.Answers)

	if o.Dir != "" {
		c.writer, err = c.newWriter(o.Dir, m.namespace)
	}
	return c, err
}
