package rollout

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/rules/policytext"
	"github.com/bulkhead-firewall/bulkhead/internal/servicegraph"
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

// modeAfter is the mode that an action sets, if any.
var modeAfter = map[Action]string{Try: alertMode, Enforce: enforceMode}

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
	mode, m := modeAfter[s.Next], r.Facts.ModeOf(s.Name)
	namespace, name := Split(s.Name)
	switch {
	case mode == "":
	case m.Source == api.ModeFromLimit && !canCarry(m, mode):
		s.Block(nil, Blocker{
			Reason:   "the mode of its namespace overrides that of its policy, until a cluster administrator removes it",
			Commands: []string{command.NamespaceMode(namespace, api.ModeDefault).String()},
		})
	case r.Opts.Out == "" && !r.Facts.Team && !r.byPolicy(m):
		if reason := r.Managed(ctx, api.ModeLabel{Namespace: namespace, Service: name, Mode: enforceMode}); reason != "" {
			s.Block(nil, Blocker{Reason: reason, Commands: []string{r.WithFiles(namespace)}})
		}
	}
}

// blockFollowed blocks the services of a step whose modes would also enforce a service that it leaves out, and reports
// whether it did. Such a service has no mode of its own, and follows its application or its former name.
func (r *Run) blockFollowed(step *Step, services []*Service, p api.Preview) bool {
	i := slices.IndexFunc(p.NewlyEnforced, func(name string) bool { return !slices.Contains(step.Services, name) })
	if i < 0 || len(step.Change.Services) == 0 {
		return false
	}

	follower := r.Facts.Words.Name(p.NewlyEnforced[i])
	ownMode := command.Mode(follower, cmp.Or(r.Facts.ModeOf(p.NewlyEnforced[i]).Mode, alertMode))
	for _, s := range services {
		s.Block(nil, Blocker{
			Reason:   "the step would also enforce " + follower + ", which has no mode of its own; protect it too, or give it one",
			Commands: []string{ownMode.String()},
		})
	}
	return true
}

// Managed explains why a live step must not set a mode of a Namespace, or returns "".
func (r *Run) Managed(ctx context.Context, label api.ModeLabel) string {
	if r.Owners == nil {
		return ""
	}
	if manager := r.Owners.ManagerOf(ctx, label); manager != "" {
		return quote.Text(fmt.Sprintf("namespace %s is managed by %s, which would revert a live edit; "+
			"write the steps to a folder of its repository", label.Namespace, manager))
	}
	return ""
}

// WithFiles returns the command that writes the steps of one namespace to files.
func (r *Run) WithFiles(namespace string) string {
	opts := *r.Opts
	opts.Scope = command.Protect().In(namespace)
	opts.Out = "policies"
	other := *r
	other.Opts = &opts
	return other.Command().String()
}

func (r *Run) editable(ctx context.Context, key policy.Key) bool {
	return r.Owners == nil || r.Owners.Editable(ctx, key)
}

// carryModes moves the mode of a step into its policies. A service stays in Change.Services if a setting outranks them.
func (r *Run) carryModes(ctx context.Context, step *Step, generated map[string][]Document) error {
	c := &step.Change
	for _, service := range step.Services {
		m := r.Facts.ModeOf(service)
		if c.Mode == "" || !r.byPolicy(m) {
			continue
		}

		docs := generated[service]
		docs = docs[:min(len(docs), 1)] // its companions select other pods
		if len(docs) == 0 {
			var err error
			if docs, err = r.carriers(ctx, service, step.Services); err != nil {
				return err
			}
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

// carriers returns the policies that can carry the mode of a service without affecting one outside the step. If it has
// none that the run may edit, the result is a policy that has no other purpose.
func (r *Run) carriers(ctx context.Context, service string, step []string) (docs []Document, err error) {
	outside := func(other string) bool { return !slices.Contains(step, other) }
	for _, p := range r.Facts.Own(service) {
		if len(p.Types) > 0 && !slices.ContainsFunc(p.Selects, outside) && r.editable(ctx, p.Key()) {
			docs = append(docs, unedited(p))
		}
	}
	if len(docs) > 0 {
		return docs, nil
	}
	d, err := r.modeDocument(ctx, service)
	return []Document{d}, err
}

// modeDocument returns the policy that has no other purpose than the mode of a service. It is new unless the run may edit one.
func (r *Run) modeDocument(ctx context.Context, service string) (Document, error) {
	separate := modePolicy(service)
	for _, p := range r.Facts.Policies {
		if p.Key() == separate.Key() && !p.Shadow() && r.editable(ctx, p.Key()) {
			return unedited(p), nil
		}
	}
	separate.Name = policytext.FreeName(separate.Key(), func(key policy.Key) bool { return r.Facts.active(key) != nil })
	text, err := policy.MarshalShort(separate)
	return Edited(api.PolicyText{PolicyName: api.PolicyName(separate.Key()), After: string(text)}), err
}

// keepModes moves the modes that the policies deleted by a step carry into policies that have no other purpose. Their
// services would otherwise stop enforcing.
func (r *Run) keepModes(ctx context.Context, step *Step) error {
	modes := map[string]policy.Mode{}
	for _, d := range step.Change.Docs {
		if p := r.Facts.active(d.Key); p != nil && d.Deletes() {
			for _, service := range slices.Concat(p.Selects, p.Stopped) {
				modes[service] = max(modes[service], policytext.ModeOf(d.Edit.Before, d.Key))
			}
		}
	}

	for _, service := range slices.Sorted(maps.Keys(modes)) {
		if modes[service] <= policy.Learn {
			continue
		}
		d, err := r.modeDocument(ctx, service)
		if err != nil {
			return err
		}
		if err := step.Change.carry(d, modes[service]); err != nil {
			return err
		}
	}
	step.Policies = step.Change.text()
	return nil
}

func unedited(p ActivePolicy) Document {
	return Edited(api.PolicyText{PolicyName: api.PolicyName(p.Key()), Before: p.YAML, After: p.YAML})
}

// modePolicy returns a policy that selects a service, and neither allows nor denies anything.
func modePolicy(service string) policy.Policy {
	namespace, name := Split(service)
	return policy.Policy{
		Kind:      policy.KindPolicy,
		Namespace: namespace,
		Name:      "workload-mode." + servicegraph.ObjectName(name),
		Comment:   []string{"Sets only the mode of this service. Other policies have its rules."},
		Spec: policy.Spec{
			PodSelector: metav1.LabelSelector{MatchLabels: map[string]string{identity.ServiceLabel: identity.LabelValue(name)}},
			NoIsolation: true,
		},
	}
}

// carry adds or replaces a document, with at least a mode.
func (c *Change) carry(d Document, mode policy.Mode) (err error) {
	if d.Text, err = policytext.SetMode(d.Text, d.Key, max(mode, policytext.ModeOf(d.Text, d.Key))); err != nil {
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
