// Package offline parses policies, inventory and policy tests for commands that run without a daemon.
package offline

import (
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
	"github.com/bulkhead-firewall/bulkhead/policy/lint"
	"github.com/bulkhead-firewall/bulkhead/policy/sign"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

// Input is the combined content of a set of files.
type Input struct {
	Set     *policy.Set
	Cluster *suite.Cluster
	Tests   []suite.File
	Partial bool // the inventory may cover only part of the cluster, as the manifests of one application do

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

// parse is like Parse, but also returns the input if the only errors are conflicting definitions of a policy.
func parse(files []api.File) (*Input, error) {
	var policies []policy.Policy
	var tests []suite.File
	var errs []error
	exported := false
	in := kube.NewReader()
	for _, f := range files {
		data, _, err := sign.Orders([]byte(f.Data))
		if err != nil {
			errs = append(errs, manifest.Errorf(f.Name, 1, 0, "%w", err))
			continue
		}
		if looksLikeExport(data) {
			exported = true
			errs = append(errs, importWorkloads(in, f.Name, data))
			continue
		}
		content := in.Add(f.Name, data)
		if content.Tests {
			fileTests, err := suite.Parse(f.Name, data)
			tests = append(tests, fileTests...)
			errs = append(errs, err)
		}
		if !content.Policies {
			continue
		}
		list, err := policy.ParseWithDuplicates(f.Name, data)
		policies = append(policies, list...)
		errs = append(errs, err)
	}
	inv, err := in.Inventory()
	if err := join(append(errs, err)); err != nil {
		return nil, err
	}
	partial := len(inv.Namespaces) == 0 && !exported
	policies, duplicates, conflicts := deduplicate(policies)
	set, err := policy.NewSet(policies...)
	if err != nil {
		return nil, err
	}
	cronJobs := inv.CronJobPods() // must precede View, which replaces the controllers by pods
	view, err := inv.View()
	if err != nil {
		return nil, err
	}
	return &Input{
		Set:        set,
		Cluster:    suite.NewCluster(view),
		Tests:      tests,
		Partial:    partial,
		Inventory:  inv,
		CronJobs:   cronJobs,
		Duplicates: duplicates,
	}, conflicts
}

// Policies parses the policies of one file, and ignores its other objects and its signed orders.
func Policies(f api.File) ([]policy.Policy, error) {
	data, _, err := sign.Orders([]byte(f.Data))
	if err != nil {
		return nil, manifest.Errorf(f.Name, 1, 0, "%w", err)
	}
	return policy.ParseWithDuplicates(f.Name, data)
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
