package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/permit"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// A step sets a mode in one of two ways. Files and teams cannot own a Namespace, so their policies carry the mode. An
// administrator's live step gives the service a mode of its own, which older daemons follow and teams cannot remove.

// Owners knows which objects a run may change.
type Owners interface {
	// Editable reports whether a policy is in the output directory or, without one, whether a live edit would last.
	Editable(context.Context, policy.Key) bool
	// HasNoFile reports whether only commands are known to have written a policy, so that no file will replace it.
	HasNoFile(context.Context, policy.Key) bool
	// ManagerOf returns the tool that would revert a mode of a Namespace, or "".
	ManagerOf(context.Context, api.ModeLabel) string
}

// ModeOf returns the mode of a service, or the zero value.
func (f *Facts) ModeOf(service string) api.ServiceMode {
	if i := slices.IndexFunc(f.Modes, func(m api.ServiceMode) bool { return m.Service == service }); i >= 0 {
		return f.Modes[i]
	}
	return api.ServiceMode{}
}

// CarriesModes reports whether the daemons follow the modes of policies.
func (f *Facts) CarriesModes() bool {
	return slices.ContainsFunc(f.Modes, func(m api.ServiceMode) bool { return m.MaxMode != "" })
}

func modeNamed(name string) policy.Mode {
	mode, _ := policy.ParseMode(name) // an absent mode counts as learn
	return mode
}

// canCarry reports whether a service gets a mode if its policy carries that mode.
func canCarry(m api.ServiceMode, mode string) bool {
	return modeNamed(m.Mode) <= modeNamed(mode) && modeNamed(mode) <= modeNamed(m.MaxMode)
}

// byPolicy reports whether the run writes the mode of a service into its policies.
func (r *Run) byPolicy(m api.ServiceMode) bool {
	return m.MaxMode != "" && (r.Opts.Out != "" || r.Facts.Team || m.Source == api.ModeFromPolicy)
}

// checkMode blocks a service whose next mode the run cannot set.
func (r *Run) checkMode(ctx context.Context, s *Service) {
	mode, m := actions[s.Next].mode, r.Facts.ModeOf(s.Name)
	namespace, name := Split(s.Name)
	switch {
	case mode == "":
	case m.Source == api.ModeFromLimit && !canCarry(m, mode):
		s.Block(nil, Blocker{
			Reason:   "the mode of its namespace overrides that of its policy, until a cluster administrator removes it",
			Remedies: remedies(r.Facts.Suggest(advice.Enforce, command.NamespaceMode(namespace, api.ModeDefault))),
		})
	case r.Opts.Out == "" && !r.Facts.Team && !r.byPolicy(m):
		if reason := r.managed(ctx, api.ModeLabel{Namespace: namespace, Service: name, Mode: enforceMode}); reason != "" {
			s.Block(nil, Blocker{Reason: reason, Remedies: remedies(r.withFiles(namespace))})
		}
	}
}

// managed explains why a live step must not set a mode of a Namespace, or returns "".
func (r *Run) managed(ctx context.Context, label api.ModeLabel) string {
	if r.Owners == nil {
		return ""
	}
	if manager := r.Owners.ManagerOf(ctx, label); manager != "" {
		return quote.Text(fmt.Sprintf("namespace %s is managed by %s, which would revert a live edit; "+
			"write the changes to a folder of its repository", label.Namespace, manager))
	}
	return ""
}

// withFiles returns the command that writes the steps of one namespace to files.
func (r *Run) withFiles(namespace string) Suggestion {
	other := r.withinApplication(namespace)
	other.Opts.Out = "policies"
	return other.Again(other.Command())
}

func (r *Run) editable(ctx context.Context, key policy.Key) bool {
	return r.Owners == nil || r.Owners.Editable(ctx, key)
}

// carryModes moves the mode of a step into its policies. A service stays in Change.Services if a setting outranks them.
func (r *Run) carryModes(ctx context.Context, step *Step) error {
	c := &step.Change

	// A policy still selects the former names of its service, which are gone, and takes them along.
	isOther := func(service string) bool { return !slices.Contains(step.Services, service) && !r.Facts.gone[service] }
	step.expects = func(x api.Consequence) bool {
		return x.Kind == enforces && len(c.Services) == 0 && r.Facts.gone[x.Service]
	}

	for _, service := range step.Services {
		m := r.Facts.ModeOf(service)
		if c.Mode == "" || !r.byPolicy(m) {
			continue
		}

		docs := step.generated[service]
		docs = docs[:min(len(docs), 1)] // its companions select other pods
		if len(docs) == 0 {
			var keys []policy.Key
			for _, p := range r.Facts.Own(service) {
				keys = append(keys, p.Key())
			}
			carriers, err := r.modeWriter(ctx).Carriers(service, keys, isOther)
			if err != nil {
				return err
			}
			docs = editedAll(carriers)
		}
		for _, d := range docs {
			if err := c.carry(d, modeNamed(c.Mode)); err != nil {
				return err
			}
		}

		if canCarry(m, c.Mode) {
			c.Services = slices.DeleteFunc(c.Services, func(name string) bool { return name == service })
			c.Raised = append(c.Raised, service)
		}
	}
	step.Policies = c.text()
	return nil
}

func (r *Run) modeWriter(ctx context.Context) permit.Modes {
	find := func(key policy.Key) *api.Policy {
		if p := r.Facts.active(key); p != nil {
			return &p.Policy
		}
		return nil
	}
	return permit.Modes{Find: find, Editable: func(key policy.Key) bool { return r.editable(ctx, key) }, NameOf: servicegraph.ObjectName}
}

// setEdits gives a step edits that may delete policies, together with those that keep their modes.
func (r *Run) setEdits(ctx context.Context, step *Step, docs []Document) error {
	kept, err := r.modeWriter(ctx).Keep(Change{Docs: docs}.Request().Edits)
	step.SetChange(Change{Docs: slices.Concat(docs, editedAll(kept))})
	return err
}

func unedited(p ActivePolicy) Document {
	return Edited(api.PolicyText{PolicyName: api.PolicyName(p.Key()), Before: p.YAML, After: p.YAML})
}

// carry adds or replaces a document, with at least a mode.
func (c *Change) carry(d Document, mode policy.Mode) (err error) {
	if d.Text, err = permit.RaiseMode(d.Text, d.Key, mode); err != nil {
		return err
	}
	if d.Edit != nil {
		d.Edit = &api.PolicyText{PolicyName: d.Edit.PolicyName, Before: d.Edit.Before, After: d.Text}
	}

	if i := slices.IndexFunc(c.Docs, func(other Document) bool { return other.Key == d.Key }); i >= 0 {
		c.Docs[i] = d
	} else {
		c.Docs = append(c.Docs, d)
	}
	return nil
}

// text returns the policies of a change as one YAML stream.
func (c *Change) text() string {
	var texts []string
	for _, d := range c.Docs {
		texts = append(texts, strings.TrimRight(d.Text, "\n")+"\n")
	}
	return strings.Join(texts, "---\n")
}
