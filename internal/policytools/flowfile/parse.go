// Package flowfile reads saved flows and service graphs as input for a policy simulation.
package flowfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/flow"
)

// Recording is the traffic in a file.
type Recording struct {
	Edges   []flow.Edge       // in order of first appearance
	Missing []api.MissingNode // nodes whose connections it lacks
}

// Parse reads the JSON output of "bulkhead graph" or "bulkhead flows" and aggregates it into edges. Errors start
// with a line number.
func Parse(data []byte) (*Recording, error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	all := aggregator{index: map[flow.Key]int{}}
	for {
		var raw json.RawMessage
		err := dec.Decode(&raw)
		if errors.Is(err, io.EOF) {
			return &all.Recording, nil
		}
		if err == nil {
			err = all.addJSON(raw)
		}
		if err != nil {
			line := 1 + bytes.Count(data[:dec.InputOffset()-int64(len(raw))], []byte{'\n'})
			return nil, fmt.Errorf("%d: want the output of `bulkhead graph -o json` or `bulkhead flows -o json`: %w", line, err)
		}
	}
}

// aggregator merges flows and edges that have the same key.
type aggregator struct {
	Recording
	index map[flow.Key]int // in Edges
}

// addJSON adds a graph, a flow or a list of flows.
func (f *aggregator) addJSON(raw json.RawMessage) error {
	if raw[0] == '[' {
		return f.addFlowList(raw)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return err
	}
	if _, isGraph := fields["edges"]; isGraph {
		return f.addGraph(raw)
	}
	var single api.Flow
	if err := json.Unmarshal(raw, &single); err != nil {
		return err
	}
	return f.addFlow(&single)
}

func (f *aggregator) addFlowList(raw json.RawMessage) error {
	dec := json.NewDecoder(bytes.NewReader(raw))
	if _, err := dec.Token(); err != nil {
		return err
	}
	for i := 0; dec.More(); i++ {
		var x api.Flow
		if err := dec.Decode(&x); err != nil {
			return err
		}
		if err := f.addFlow(&x); err != nil {
			return fmt.Errorf("flow %d: %w", i, err)
		}
	}
	return nil
}

func (f *aggregator) addGraph(raw json.RawMessage) error {
	var g api.Graph
	if err := json.Unmarshal(raw, &g); err != nil {
		return err
	}
	f.Missing = append(f.Missing, g.Missing...)
	for i := range g.Edges {
		if err := f.add(&g.Edges[i]); err != nil {
			return fmt.Errorf("edge %d: %w", i, err)
		}
	}
	return nil
}

// addFlow adds one flow. Both endpoints report a connection, so these counts are higher than the graph's.
func (f *aggregator) addFlow(x *api.Flow) error {
	if x.Event != "" && x.Event != "birth" && x.Event != "denied" {
		return nil // spoofed and raw frames are not connections
	}
	if x.Folded { // it lacks the peer or the port
		if m := (api.MissingNode{Node: x.Node, Reason: "it has summed the calls of a flood"}); !slices.Contains(f.Missing, m) {
			f.Missing = append(f.Missing, m)
		}
		return nil
	}
	e := api.Edge{
		Client:   x.Client,
		Server:   x.Server,
		Protocol: x.Protocol,
		Port:     x.Port,
		First:    x.Time,
		Last:     cmp.Or(x.Last, x.Time),
		Count:    max(x.Count, 1),
	}
	if x.Name != "" {
		e.Names = []string{x.Name}
	}
	if x.Verdict == "deny" {
		e.Denied = e.Count
		e.Count = 0
	}
	return f.add(&e)
}

func (f *aggregator) add(row *api.Edge) error {
	e, err := edgeOf(row)
	if err != nil {
		return err
	}
	if i, known := f.index[e.Key]; known {
		old := &f.Edges[i]
		// Merge keeps the larger of two counts instead of adding them, so put the sums into e first.
		e.AtServer.Allowed += old.AtServer.Allowed
		e.AtServer.Denied += old.AtServer.Denied
		old.Merge(&e)
	} else {
		f.index[e.Key] = len(f.Edges)
		f.Edges = append(f.Edges, e)
	}
	return nil
}
