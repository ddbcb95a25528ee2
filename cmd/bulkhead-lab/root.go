package main

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/internal/lab"
)

// labFlags holds the flags that select a lab.
type labFlags struct {
	name string
	dir  string
}

func root() *cobra.Command {
	flags := &labFlags{}
	cmd := &cobra.Command{
		Use:   "bulkhead-lab",
		Short: "Run a test cluster in network namespaces on one machine",
		Long: `Run a test cluster in network namespaces on one machine. Each node is a namespace with its own bulkheadd.
Each pod is a namespace that is attached by a real CNI chain and listens on its container ports. All other
addresses are hosts on a simulated external network. The lab does not change the machine's own network, and
"down" removes it completely. Requires root.`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	f := cmd.PersistentFlags()
	f.StringVar(&flags.name, "name", os.Getenv("BULKHEAD_LAB"),
		"the lab's name (environment BULKHEAD_LAB; default: derived from the working directory)")
	f.StringVar(&flags.dir, "dir", "", "the lab's folder (default /run/bulkhead-lab/NAME)")
	cmd.AddCommand(up(flags), execute(flags), probe(flags), nodes(flags), status(flags), down(flags), agent(flags), relay(), play(), shop())
	return cmd
}

// defaultName returns the default name of a lab. It depends on the directory, so that two checkouts use different labs.
func defaultName() string {
	dir, err := os.Getwd()
	if err != nil {
		return "lab"
	}
	sum := sha256.Sum256([]byte(dir))
	return "lab" + hex.EncodeToString(sum[:3])
}

// fresh returns the name for a new lab.
func (flags *labFlags) fresh() (string, error) {
	if flags.name != "" {
		return flags.name, nil
	}
	labs, err := lab.List()
	if err != nil {
		return "", err
	}
	name := defaultName()
	for i := 2; slices.Contains(labs, name); i++ {
		name = fmt.Sprintf("%s-%d", defaultName(), i)
	}
	return name, nil
}

// existing returns the name or directory of the lab that the flags select. Without flags, that is the lab created in
// this directory, or the only existing one.
func (flags *labFlags) existing() (string, error) {
	if flags.dir != "" {
		return flags.dir, nil
	}
	if flags.name != "" {
		return flags.name, nil
	}
	labs, err := lab.List()
	if err != nil {
		return "", err
	}
	var candidates []string
	for _, name := range labs {
		if name == defaultName() || strings.HasPrefix(name, defaultName()+"-") {
			candidates = append(candidates, name)
		}
	}
	if len(candidates) == 0 { // no lab was created in this directory
		candidates = labs
	}
	switch len(candidates) {
	case 0:
		return "", fmt.Errorf("%w; make one with: bulkhead-lab up -f FILES", lab.ErrNoLab)
	case 1:
		return candidates[0], nil
	}
	return "", fmt.Errorf("several labs: %s; select one with --name", strings.Join(candidates, ", "))
}

func (flags *labFlags) open() (*lab.Lab, error) {
	name, err := flags.existing()
	if err != nil {
		return nil, err
	}
	return lab.Open(name)
}
