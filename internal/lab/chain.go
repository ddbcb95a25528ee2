package lab

import (
	"bytes"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
)

// Chain is the CNI chain that makes the pods' network.
type Chain struct {
	// Plugins as a conflist has them, in their order. What is left out of a section the lab adds: addresses,
	// the bridge's name, the daemon's socket.
	Plugins []map[string]any `json:"plugins"`
	// VirtualMachines puts each pod behind a redirect of traffic control in its namespace, as Kata does.
	VirtualMachines bool `json:"virtualMachines,omitempty"`
}

// chainEnv names a chain for labs that ask for none, so that every test can run on each.
const chainEnv = "BULKHEAD_CHAIN"

//go:embed chains
var chainFiles embed.FS

// ChainNames lists the chains that come with the lab.
func ChainNames() []string {
	entries, _ := fs.ReadDir(chainFiles, "chains") // embedded
	var out []string
	for _, e := range entries {
		out = append(out, strings.TrimSuffix(e.Name(), ".json"))
	}
	return out
}

// readChain reads one that comes with the lab, by its name, or a file; without name the environment's, or none.
func readChain(name string) (*Chain, error) {
	if name == "" {
		name = os.Getenv(chainEnv)
	}
	if name == "" {
		return nil, nil
	}
	text, err := chainFiles.ReadFile("chains/" + name + ".json")
	if err != nil {
		text, err = os.ReadFile(name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("chain %s: no such file, and none of %s", name, strings.Join(ChainNames(), ", "))
	}
	if err != nil {
		return nil, fmt.Errorf("chain: %w", err)
	}
	c := &Chain{}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(c); err != nil {
		return nil, fmt.Errorf("chain %s: %w", name, err)
	}
	if len(c.Plugins) == 0 {
		return nil, fmt.Errorf("chain %s: plugins: want at least one", name)
	}
	for i, p := range c.Plugins {
		if t, _ := p["type"].(string); t == "" {
			return nil, fmt.Errorf("chain %s: plugins[%d]: no type", name, i)
		}
	}
	return c, nil
}

// has says whether a plugin is in the chain.
func (c *Chain) has(plugin string) bool {
	return c != nil && slices.ContainsFunc(c.Plugins, func(p map[string]any) bool { return p["type"] == plugin })
}

// plugins are the chain's sections with what the lab adds to the first, which makes the interface, and to ours.
// Without Bulkhead ours is left out.
func (s *State) plugins(first, ours map[string]any) []any {
	chain := s.Chain
	if chain == nil {
		chain = &Chain{Plugins: []map[string]any{{"type": first["type"]}, {"type": ours["type"]}}}
	}
	var out []any
	for i, p := range chain.Plugins {
		section := map[string]any{}
		switch {
		case i == 0:
			maps.Copy(section, first)
		case p["type"] == ours["type"] && !s.Bulkhead:
			continue
		case p["type"] == ours["type"]:
			maps.Copy(section, ours)
		}
		maps.Copy(section, p)
		out = append(out, section)
	}
	return out
}
