package flow

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
)

// An export is a graph as JSON lines: an ExportHeader, then an edge a line. A reader takes every version up
// to its own, and refuses a later one.
const (
	exportFormat  = "bulkhead-flows"
	exportVersion = 1
	// exportLine bounds one line, in bytes; an edge has some 1,000.
	exportLine = 1 << 20
)

// ExportHeader is the first line of an export.
type ExportHeader struct {
	Format   string    `json:"format"`
	Version  int       `json:"version"`
	Program  string    `json:"program,omitempty"` // that wrote it
	Node     string    `json:"node,omitempty"`
	Exported time.Time `json:"exported"`
	Edges    int       `json:"edges"`
}

// Export writes edges, all that Review needs with them: attempts at closed ports, what is held, and what was
// decided.
func Export(w io.Writer, h ExportHeader, edges []Edge) error {
	h.Format, h.Version, h.Edges = exportFormat, exportVersion, len(edges)
	out := json.NewEncoder(w)
	if err := out.Encode(h); err != nil {
		return err
	}
	for _, e := range edges {
		line, err := EncodeEdge(e)
		if err == nil {
			err = out.Encode(json.RawMessage(line))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ReadExport reads what Export wrote. It takes all of it, or says which line it cannot take and why.
func ReadExport(file string, data []byte) (h ExportHeader, edges []Edge, err error) {
	lines := bufio.NewScanner(bytes.NewReader(data))
	lines.Buffer(nil, exportLine)
	number := 0
	fail := func(format string, args ...any) (ExportHeader, []Edge, error) {
		return h, nil, fmt.Errorf("%s:%d: %w", file, max(number, 1), fmt.Errorf(format, args...))
	}
	for lines.Scan() {
		number++
		line := bytes.TrimSpace(lines.Bytes())
		switch {
		case len(line) == 0:
		case h.Format == "":
			if err := json.Unmarshal(line, &h); err != nil || h.Format != exportFormat || h.Version < 1 {
				return fail("not a Bulkhead flow export; create one with: bulkhead flows export")
			}
			if h.Version > exportVersion {
				return fail("version %d of the format, written by bulkhead %s on node %s; this program knows 1 to %d, use the newer one", h.Version, h.Program, h.Node, exportVersion)
			}
		default:
			e, err := DecodeEdge(line)
			if err != nil {
				return fail("%w", err)
			}
			edges = append(edges, e)
		}
	}
	switch {
	case errors.Is(lines.Err(), bufio.ErrTooLong):
		number++
		return fail("a line of more than %d bytes", exportLine)
	case h.Format == "":
		return fail("empty; write an export with: bulkhead flows export")
	case len(edges) != h.Edges:
		return fail("%d edges, and the first line says %d; the file is incomplete", len(edges), h.Edges)
	}
	return h, edges, nil
}

// Import adds edges that were seen elsewhere. Importing them again changes nothing: of an edge that is
// there already the larger counts stay. It says how many are new, and how many found no room.
func (g *Graph) Import(edges []Edge) (added, refused int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range edges {
		e := edges[i].clone()
		e.AtClient.Heard, e.AtServer.Heard = 0, 0 // not here
		n := g.edges[e.Key]
		if n == nil {
			added++
			n = g.restoreLocked(e.Key)
		}
		if n == nil {
			added--
			refused++
			g.stats.Refused++
			continue
		}
		client, server := n.AtClient.larger(e.AtClient), n.AtServer.larger(e.AtServer)
		if n.Key == e.Key {
			n.merge(&e, g.lim)
		} else {
			n.absorb(&e, g.lim)
		}
		n.AtClient, n.AtServer = client, server
		g.markLocked(n)
	}
	g.news++
	return added, refused
}

// larger has of each count the larger one.
func (t Tally) larger(o Tally) Tally {
	return Tally{Allowed: max(t.Allowed, o.Allowed), Denied: max(t.Denied, o.Denied), WouldDeny: max(t.WouldDeny, o.WouldDeny),
		Unanswered: max(t.Unanswered, o.Unanswered), Bytes: max(t.Bytes, o.Bytes), Heard: max(t.Heard, o.Heard)}
}
