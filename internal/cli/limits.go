package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/model/change"
	"github.com/bulkhead-firewall/bulkhead/internal/model/state"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/kube"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// CheckOutLimits refuses a folder of --out that exceeds the limits of input, before the command does anything else.
func CheckOutLimits(cmd *cobra.Command) error {
	out := cmd.Flags().Lookup("out")
	if out == nil || out.Value.String() == "" {
		return nil
	}
	budget, err := folder.CheckLimits(out.Value.String())
	if err != nil {
		return BadInput(err)
	}
	if policiesOf(&budget).count > state.MaxPolicies {
		return BadInput(fmt.Errorf("%s: more than %d policies, which is the limit of a node; use a directory with fewer",
			out.Value, state.MaxPolicies))
	}
	return nil
}

// inputBudget adds up the files that one command reads. A file that it reads twice counts once.
type inputBudget struct {
	manifest.Budget
	counted map[string]policyShare // by file
}

// policyShare is the part of a file that consists of policies.
type policyShare struct{ bytes, count int }

// policiesOf returns the totals of the files so far. The count excludes the policies of other engines.
func policiesOf(b *manifest.Budget) policyShare {
	total := policyShare{bytes: b.PolicyBytes}
	for t, n := range b.Policies {
		if policy.IsPolicy(t.APIVersion, t.Kind) {
			total.count += n
		}
	}
	return total
}

func (b *inputBudget) add(name string, text []byte) error {
	if _, found := b.counted[name]; found {
		return nil
	}
	if b.counted == nil {
		b.counted = map[string]policyShare{}
	}
	before := policiesOf(&b.Budget)
	if err := b.Add(name, text); err != nil {
		return err
	}
	after := policiesOf(&b.Budget)
	b.counted[name] = policyShare{after.bytes - before.bytes, after.count - before.count}
	return nil
}

func fitsRequest(files []api.File) bool {
	size := 0
	for _, f := range files {
		size += len(f.Data)
	}
	return size <= change.MaxPolicyBytes
}

// CheckRequestSize refuses a result of [Env.ReadFiles] with more policies than one request may have. It parses nothing.
func (env *Env) CheckRequestSize(files []api.File) error {
	size := 0
	for _, f := range files {
		size += env.input.counted[f.Name].bytes
		if size > change.MaxPolicyBytes {
			return fmt.Errorf("%s: more than %d MiB of policies with the files before it; apply them in parts",
				f.Name, change.MaxPolicyBytes>>20)
		}
	}
	return env.CheckPolicyCount(files)
}

// CheckPolicyCount refuses a result of [Env.ReadFiles] with more policies than a node may have. It parses nothing.
func (env *Env) CheckPolicyCount(files []api.File) error {
	count := 0
	for _, f := range files {
		count += env.input.counted[f.Name].count
		if count > state.MaxPolicies {
			return fmt.Errorf("%s: more than %d policies with the files before it, which is the limit of a node; pass fewer policies",
				f.Name, state.MaxPolicies)
		}
	}
	return nil
}

// ForRequest returns the files to send. If they are too large, it omits their other objects, and keeps the line numbers of
// the policies where it can.
func ForRequest(files []api.File, inv *kube.Inventory) (out []api.File) {
	if fitsRequest(files) {
		return files
	}
	byFile := map[string][]kube.Document{}
	for _, d := range inv.Policies {
		byFile[d.File] = append(byFile[d.File], d)
	}
	for _, f := range files {
		var text strings.Builder
		line := 1
		for _, d := range byFile[f.Name] {
			part := d.Text
			if d.Line > 1 || text.Len() > 0 {
				part = strings.Repeat("\n", max(d.Line-line-1, 0)) + "---\n" + part
			}
			part = strings.TrimSuffix(part, "\n") + "\n"
			text.WriteString(part)
			line += strings.Count(part, "\n")
		}
		out = append(out, api.File{Name: f.Name, Data: text.String()})
	}
	return out
}
