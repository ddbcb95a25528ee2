package state

import (
	"fmt"
	"maps"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/model/resolve"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ModeEffect is a change of an effective mode.
type ModeEffect struct {
	Subject       identity.Service // a service, a namespace if the name is empty, or [All]
	Before, After policy.Mode
}

// text returns, for example, "shop/cart: learn → enforce".
func (e ModeEffect) text(words directory.Words) string {
	subject := words.Service(e.Subject)
	if e.Subject == All {
		subject = "all other services"
	} else if e.Subject.Name == "" {
		subject = "namespace " + e.Subject.Namespace
	}
	return fmt.Sprintf("%s: %s → %s", subject, e.Before, e.After)
}

// ModeEffects lists the changed settings, labels, annotations and policies that change an effective mode.
func ModeEffects(before, after *Modes) (out []ModeEffect) {
	listed := map[identity.Service]bool{}
	add := func(subject identity.Service, from, to policy.Mode) {
		if from != to && !listed[subject] {
			listed[subject] = true
			out = append(out, ModeEffect{subject, from, to})
		}
	}
	for _, c := range DiffModes(before, after) {
		if c.Service == All {
			add(All, before.Default, after.Default)
		} else if r, ok := ResponseOf(c.Service); ok {
			add(r.Service, before.Of(r.Service), after.Of(r.Service))
		} else if !IsMembership(c.Service) {
			add(c.Service, before.Of(c.Service), after.Of(c.Service))
		}
	}
	// A command for all services overrides the modes from the configuration, labels and annotations. Setting or removing it
	// can therefore change the mode of any namespace or service that declares one.
	overrideToggled := before.DefaultSet != after.DefaultSet
	for _, namespace := range sortedKeys(after.cfg.Namespaces, nil) {
		if _, labeled := after.Labels[namespace][""]; overrideToggled && !labeled {
			add(identity.Service{Namespace: namespace}, before.defaultOf(namespace), after.defaultOf(namespace))
		}
	}
	policiesDiffer := before.carriers != after.carriers || (overrideToggled && after.carriers != nil)
	for _, namespace := range sortedKeys(before.Labels, after.Labels) {
		oldLabels := before.Labels[namespace]
		newLabels := after.Labels[namespace]
		if !overrideToggled && maps.Equal(oldLabels, newLabels) {
			continue
		}
		for _, name := range sortedKeys(oldLabels, newLabels) {
			s := identity.Service{Namespace: namespace, Name: name}
			if name == kube.ModeLimit {
				policiesDiffer = true
			} else if name == "" || EqualModes(before.OwnOf(s), after.OwnOf(s)) { // the first loop has listed changes of own modes
				add(s, before.Of(s), after.Of(s))
			}
		}
	}
	if policiesDiffer {
		for _, s := range raisedServices(before, after) {
			add(s, before.Of(s), after.Of(s))
		}
	}
	return out
}

// raisedServices lists the known services, and their namespaces, whose mode a policy sets before or after a change.
func raisedServices(before, after *Modes) []identity.Service {
	raised := map[identity.Service]bool{}
	for _, r := range after.catalog.Services() {
		for _, s := range []identity.Service{r.Service(), {Namespace: r.Namespace}} {
			if before.Resolve(s).Source == FromPolicy || after.Resolve(s).Source == FromPolicy {
				raised[s] = true
			}
		}
	}
	return resolve.SortedServices(raised)
}

// DescribeModes returns the text of each of the [ModeEffects].
func DescribeModes(before, after *Modes, words directory.Words) (out []string) {
	for _, e := range ModeEffects(before, after) {
		out = append(out, e.text(words))
	}
	return out
}
