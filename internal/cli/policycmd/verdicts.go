package policycmd

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/cli"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/offline"
	"github.com/bulkhead-firewall/bulkhead/policy/suite"
)

// maxProbesFile limits a file of probes or of recorded flows, in bytes.
const maxProbesFile = 64 << 20

func (a *app) policyVerdicts() *cobra.Command {
	var paths []string
	var probes string
	cmd := &cobra.Command{
		Use:   "verdicts -f FILE --probes FILE",
		Short: "Evaluate a list of connections against policies in files, without a daemon",
		Long: `Evaluate a list of connections (probes) against policies in files, without a daemon.

Pass the policies (NetworkPolicy, Policy, ClusterNetworkPolicy and the older admin kinds) and the inventory
with -f. An inventory consists of Namespace, Pod, Service and Node manifests, or the output of
"bulkhead workloads -o json". The probes are a JSON array of
  {"client": "ns/pod or IP", "server": "ns/pod or IP", "protocol": "TCP|UDP|SCTP|ICMP", "port": 80, "name" or "TCP/80"}

The output is the same array with "egress", "ingress" and "verdict" ("allow" or "deny"), "reasons", and
"onDeny" ("reject" or "drop") if a policy sets it. A probe that cannot be evaluated has "error" instead.

The verdicts match those that "bulkhead-lab probe" measures with real packets: a node can reach its own pods,
DNS needs a rule, and an unknown address counts as outside. Exits with 1 if a name is not in the inventory.`,
		Example: "  bulkhead policy verdicts -f policies/ -f cluster.yaml --probes probes.json",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if probes == "" {
				return cli.Usage(cmd, "%s: no probes given, want --probes FILE or --probes -", cmd.CommandPath())
			}
			list, input, err := a.readProbesAndFiles(probes, paths)
			if err != nil {
				return err
			}
			set := input.Current()
			answers := make([]suite.Answer, len(list))
			for i := range list {
				answers[i] = input.Cluster.Ask(set, &list[i])
			}
			if err := writeAnswers(a.Out, list, answers); err != nil {
				return err
			}
			return unknownEndpoints(list, answers)
		},
	}
	a.RequiredFilesFlag(cmd, &paths)
	cmd.Flags().StringVar(&probes, "probes", "", "JSON file of probes; - for stdin")
	cli.Must(cmd.MarkFlagFilename("probes", "json"))
	return cmd
}

func (a *app) readProbesAndFiles(probes string, paths []string) ([]suite.Probe, *offline.Input, error) {
	data, err := a.ReadText(probes, "probes", maxProbesFile)
	if err != nil {
		return nil, nil, cli.BadInput(err)
	}
	files, err := a.ReadFiles(paths)
	if err != nil {
		return nil, nil, cli.BadInput(err)
	}

	list, err := suite.ParseProbes(probes, data)
	if err != nil {
		return nil, nil, cli.BadInput(err)
	}
	input, err := a.parseForEvaluation(files)
	return list, input, err
}

// maxUnknown limits the probes with an unknown end that an error lists.
const maxUnknown = 20

// unknownEndpoints returns an error for the probes with an end that is not in the inventory, which is usually a typo.
// Their answers also have the error; the other probes have their verdicts.
func unknownEndpoints(probes []suite.Probe, answers []suite.Answer) error {
	var errs []error
	n := 0
	for i := range answers {
		if !errors.Is(answers[i].Err, suite.ErrUnknown) {
			continue
		}
		n++
		if n <= maxUnknown {
			errs = append(errs, fmt.Errorf("%s: %w", probes[i].Place(), answers[i].Err))
		}
	}
	if n > maxUnknown {
		errs = append(errs, fmt.Errorf("and %d more probes with an unknown endpoint", n-maxUnknown))
	}
	return errors.Join(errs...)
}

// writeAnswers writes one probe per line, so that two results can be compared with diff.
func writeAnswers(out io.Writer, probes []suite.Probe, answers []suite.Answer) error {
	w := bufio.NewWriterSize(out, 1<<16)
	line := make([]byte, 0, 1024)
	for i := range probes {
		prefix := ",\n"
		if i == 0 {
			prefix = "[\n"
		}
		line = append(line[:0], prefix...)
		var err error
		if line, err = answers[i].AppendJSON(line, &probes[i]); err != nil {
			return err
		}
		_, _ = w.Write(line) // Flush returns the first error
	}
	end := "\n]\n"
	if len(probes) == 0 {
		end = "[]\n"
	}
	_, _ = w.WriteString(end)
	return w.Flush()
}
