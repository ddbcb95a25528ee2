package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

func probe(flags *labFlags) *cobra.Command {
	var file, output string
	cmd := &cobra.Command{
		Use:   "probe --probes FILE",
		Short: "Send real packets and print the verdicts",
		Long: `Send real packets and print the verdicts. FILE is a JSON array of
  {"client": "ns/pod or IP", "server": "ns/pod or IP", "protocol": "TCP|UDP|SCTP|ICMP", "port": 80, "name" or "TCP/80"}

The output is the same array with "verdict" ("allow" if a reply arrived, otherwise "deny"),
"latency_ms", and "error" if the probe could not be sent. An unknown address becomes an external host.
A server may be a Service address. A closed port gets a temporary listener.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return errors.New("probe: --probes FILE is required")
			}
			probes, err := readProbes(file, cmd.InOrStdin())
			if err != nil {
				return err
			}
			l, err := flags.open()
			if err != nil {
				return err
			}
			start := time.Now()
			answers, err := l.Probe(cmd.Context(), probes)
			if err != nil {
				return err
			}
			summary(cmd.ErrOrStderr(), answers, time.Since(start))
			return writeProbes(answers, output, cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&file, "probes", "", "JSON file of probes; - for stdin")
	cmd.Flags().StringVarP(&output, "output", "o", "", "output file (default: stdout)")
	return cmd
}

func readProbes(file string, in io.Reader) ([]lab.Probe, error) {
	var data []byte
	var err error
	if file == "-" {
		file = "standard input"
		data, err = io.ReadAll(in)
	} else {
		data, err = os.ReadFile(file)
	}
	if err != nil {
		return nil, err
	}
	probes, err := lab.ParseProbes(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return probes, nil
}

// writeProbes writes one probe per line, so that two results can be compared with diff.
func writeProbes(probes []lab.Probe, file string, out io.Writer) error {
	var b bytes.Buffer
	b.WriteString("[")
	for i, p := range probes {
		text, err := json.Marshal(p)
		if err != nil {
			return err
		}
		if i > 0 {
			b.WriteString(",")
		}
		b.WriteString("\n")
		b.Write(text)
	}
	b.WriteString("\n]\n")
	if file == "" {
		_, err := out.Write(b.Bytes())
		return err
	}
	return os.WriteFile(file, b.Bytes(), 0o644)
}

func summary(out io.Writer, probes []lab.Probe, took time.Duration) {
	var allow, deny, failed int
	for _, p := range probes {
		switch {
		case p.Error != "":
			failed++
		case p.Verdict == "allow":
			allow++
		default:
			deny++
		}
	}
	fmt.Fprintf(out, "%d probes in %.1f s: %d allow, %d deny, %d error\n", len(probes), took.Seconds(), allow, deny, failed)
}
