package policycmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/internal/directory"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/flowfile"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// readOffline reads and parses the files at paths and reports skipped objects.
func (a *app) readOffline(paths []string) (*offline.Input, error) {
	files, err := a.ReadFiles(paths)
	if err != nil {
		return nil, cli.BadInput(err)
	}
	return a.parseOffline(files)
}

// parseOffline is the second half of [app.readOffline]. A command with several inputs reads all before it parses any, so
// that it refuses large input quickly.
func (a *app) parseOffline(files []api.File) (*offline.Input, error) {
	input, err := offline.Parse(files)
	if err != nil {
		return nil, cli.BadInput(err)
	}
	a.reportIgnored(input)
	return input, nil
}

func (a *app) reportIgnored(input *offline.Input) {
	a.ReportSkipped(input.Inventory)
	for _, f := range input.Duplicates {
		fmt.Fprintln(a.Err, quote.Text(f.String()))
	}
}

// readForEvaluation is [app.readOffline] for commands that evaluate connections.
func (a *app) readForEvaluation(paths []string) (*offline.Input, error) {
	files, err := a.ReadFiles(paths)
	if err != nil {
		return nil, cli.BadInput(err)
	}
	return a.parseForEvaluation(files)
}

func (a *app) parseForEvaluation(files []api.File) (*offline.Input, error) {
	input, err := a.parseOffline(files)
	if err == nil {
		a.UseDirectory(directory.OfView(input.Cluster.View()))
		a.warnDefaultNamespace(input)
	}
	return input, err
}

// warnDefaultNamespace warns about policies in the default namespace if it has no workloads. Many projects omit
// the namespace and rely on the -n flag of kubectl or Helm.
func (a *app) warnDefaultNamespace(input *offline.Input) {
	view := input.Cluster.View()
	n := 0
	for _, p := range input.Set.Policies() {
		if p.Namespace == policy.DefaultNamespace {
			n++
		}
	}
	if n > 0 && len(view.Workloads) > 0 && len(view.In(policy.DefaultNamespace)) == 0 {
		fmt.Fprintf(a.Err, "bulkhead: %s in namespace default, which has no known workloads; set metadata.namespace\n",
			cli.Plural(n, "policy is", "policies are"))
	}
}

// needPolicies returns an error if the input contains no policies.
func needPolicies(o *offline.Input, paths []string) error {
	if o.Set.Len()+len(o.Set.Shadows()) > 0 {
		return nil
	}
	return cli.BadInput(fmt.Errorf("%s: %w", strings.Join(paths, ", "), cli.ErrNoPolicies))
}

// readProposed reads the policies for a preview by the daemon. Input without policies is a valid proposal.
func (a *app) readProposed(paths []string) ([]api.File, error) {
	files, err := a.ReadPolicies(paths)
	if errors.Is(err, cli.ErrNoPolicies) {
		a.Warn("%v", err)
		return nil, nil
	}
	return files, err
}

// readNodeState reads files that a command evaluates as a node would, so that a node's limit of policies applies.
func (a *app) readNodeState(paths []string) ([]api.File, error) {
	files, err := a.ReadFiles(paths)
	if err == nil {
		err = a.CheckPolicyCount(files)
	}
	if err != nil {
		return nil, cli.BadInput(err)
	}
	return files, nil
}

// readFlows reads the file of --flows. It returns nil if none is named.
func (a *app) readFlows(name string) ([]byte, error) {
	if name == "" {
		return nil, nil
	}
	data, err := a.ReadText(name, "flows", maxProbesFile)
	if err != nil {
		return nil, cli.BadInput(err)
	}
	return data, nil
}

// parseRecording parses saved output of "bulkhead graph -o json" or "bulkhead flows -o json".
func parseRecording(name string, data []byte) (*flowfile.Recording, error) {
	recording, err := flowfile.Parse(data)
	if err != nil {
		return nil, cli.BadInput(fmt.Errorf("%s:%w", name, err))
	}
	return recording, nil
}
