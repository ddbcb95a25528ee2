// Package offline parses policies, inventory and policy tests for commands that run without a daemon.
package offline

import (
	"cmp"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

// Input is the combined content of a set of files.
type Input struct {
	Set     *policy.Set
	Cluster *suite.Cluster
	Tests   []suite.File
	Partial bool // the inventory may cover only part of the cluster, as the manifests of one application do
	OfHosts bool // it is a list of workloads, none of which is a pod

	Inventory  *kube.Inventory
	CronJobs   []corev1.Pod   // a pod like those that each CronJob will create
	Duplicates []lint.Finding // identical policies that were ignored
	Skipped    []string       // invalid files; see ParseValid
}

// Current returns the policies without expired rules.
func (o *Input) Current() *policy.Set { return o.Set.At(time.Now()) }

// Parse reads any mixture of Kubernetes manifests, policies, policy tests and "bulkhead workloads" output. It
// returns the errors of all files, joined, each with its position.
func Parse(files []api.File) (*Input, error) {
	in, err := parse(files)
	if err != nil {
		return nil, err
	}
	return in, nil
}

// ParseSides returns the results of [Parse] for two sets of files, each together with some common ones. It parses a policy
// that both have only once, and so the inventory unless they add to it.
func ParseSides(common, from, to []api.File) (before, after *Input, err error) {
	all := separate(slices.Concat(common, from, to))
	shared, sides := all[:len(common)], all[len(common):]
	newSide := slices.Concat(shared, sides[len(from):])

	if before, err = combine(all[:len(common)+len(from)]); err != nil {
		return nil, nil, err
	}
	if slices.ContainsFunc(sides, (*content).hasRest) {
		after, err = combine(newSide)
	} else {
		after, err = before.withPolicies(newSide)
	}
	if err != nil {
		return nil, nil, err
	}
	return before, after, nil
}

// parse is like Parse, but also returns the input if the only errors are conflicting definitions of a policy.
func parse(files []api.File) (*Input, error) { return combine(separate(files)) }

// combine reads the rest of each file, and returns the result of [parse].
func combine(files []*content) (*Input, error) {
	var out Input
	var errs []error
	exported := false
	in := kube.NewReader()
	for _, f := range files {
		errs = append(errs, f.err)
		if f.isExport {
			exported = true
			errs = append(errs, importWorkloads(in, f.name, f.rest))
			continue
		}
		holds := in.Add(f.name, f.rest)
		if holds.Tests {
			tests, err := suite.Parse(f.name, f.rest)
			out.Tests = append(out.Tests, tests...)
			errs = append(errs, err)
		}
		if holds.Policies {
			errs = append(errs, f.parseRest())
		}
	}
	inv, err := in.Inventory()
	if err := join(append(errs, err)); err != nil {
		return nil, err
	}

	out.Inventory = inv
	out.Partial = len(inv.Namespaces) == 0 && !exported
	out.OfHosts = exported && !slices.ContainsFunc(inv.Pods, func(p corev1.Pod) bool { return p.Spec.ServiceAccountName != "" })
	out.CronJobs = inv.CronJobPods() // must precede View, which replaces the controllers by pods
	view, err := inv.View()
	if err != nil {
		return nil, err
	}
	out.Cluster = suite.NewCluster(view)
	return out.withPolicies(files)
}

// withPolicies returns the input with the policies of other files. It also does so if their definitions conflict.
func (o Input) withPolicies(files []*content) (_ *Input, err error) {
	var all []policy.Policy
	for _, f := range files {
		all = append(all, f.policies()...)
	}
	unique, duplicates, conflicts := deduplicate(all)
	if o.Set, err = policy.NewSet(unique...); err != nil {
		return nil, err
	}
	o.Duplicates = duplicates
	return &o, conflicts
}

// Policies parses the policies of one file, and ignores its other objects and its signed orders.
func Policies(f api.File) ([]policy.Policy, error) {
	c := separate([]api.File{f})[0]
	if err := cmp.Or(c.err, c.parseRest()); err != nil {
		return nil, err
	}
	return c.policies(), nil
}

// join joins errors without duplicates. Both the policy and the inventory parser report invalid YAML.
func join(errs []error) error {
	seen := map[string]bool{}
	var out []error
	for _, err := range Errors(errors.Join(errs...)) {
		if text := err.Error(); !seen[text] {
			seen[text] = true
			out = append(out, err)
		}
	}
	return errors.Join(out...)
}

// Errors returns the individual errors of a joined error.
func Errors(err error) []error {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var all []error
	for _, e := range joined.Unwrap() {
		all = append(all, Errors(e)...)
	}
	return all
}
