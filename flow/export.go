package flow

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// An export consists of JSON lines: an ExportHeader, and then one edge per line. A reader accepts every version up to
// its own.
const (
	exportFormat  = "bulkhead-flows"
	exportVersion = 1
	// maxExportLine limits one line, in bytes. An edge takes about 1,000.
	maxExportLine = 1 << 20
)

// ExportHeader is the first line of an export.
type ExportHeader struct {
	Format   string    `json:"format"`
	Version  int       `json:"version"`
	Program  string    `json:"program,omitempty"` // version of the program that wrote it
	Node     string    `json:"node,omitempty"`
	Exported time.Time `json:"exported"`
	Edges    int       `json:"edges"`

	// Services has the labels of the services in the edges. It is a pointer so that the header stays comparable.
	Services *[]identity.Remembered `json:"services,omitempty"`
}

// Export writes a header and the edges. It includes everything that [Holds] needs: attempts at
// closed ports, reasons for holding and decisions.
func Export(w io.Writer, h ExportHeader, edges []Edge) error {
	h.Format = exportFormat
	h.Version = exportVersion
	h.Edges = len(edges)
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

// ReadExport parses the output of Export. If a line is invalid, it returns no edges and an error that names the line.
func ReadExport(file string, data []byte) (h ExportHeader, edges []Edge, err error) {
	lines := bufio.NewScanner(bytes.NewReader(data))
	lines.Buffer(nil, maxExportLine)
	number := 0
	fail := func(format string, args ...any) (ExportHeader, []Edge, error) {
		return h, nil, fmt.Errorf("%s:%d: %w", file, max(number, 1), fmt.Errorf(format, args...))
	}
	for lines.Scan() {
		number++
		line := bytes.TrimSpace(lines.Bytes())
		switch {
		case len(line) == 0: // empty lines are ignored
		case h.Format == "": // the first line is the header
			if err := json.Unmarshal(line, &h); err != nil || h.Format != exportFormat || h.Version < 1 {
				return fail("not a Bulkhead flow export; create one with: bulkhead flows export")
			}
			if h.Version > exportVersion {
				return fail("version %d of the format, written by bulkhead %s on node %s; this program knows 1 to %d, use the newer one",
					h.Version, h.Program, h.Node, exportVersion)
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
		number++ // the scanner did not return the long line
		return fail("a line of more than %d bytes", maxExportLine)
	case h.Format == "":
		return fail("empty; write an export with: bulkhead flows export")
	case len(edges) != h.Edges:
		return fail("%d edges, and the first line says %d; the file is incomplete", len(edges), h.Edges)
	}
	return h, edges, nil
}

// Import adds edges that were observed elsewhere. It is idempotent, because an existing edge keeps
// the larger of each count. It returns the number of new edges, and the number of edges that were
// dropped because of a limit.
func (g *Graph) Import(edges []Edge) (added, refused int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range edges {
		e := edges[i].clone()
		// This node did not observe the edge.
		e.AtClient.Heard = 0
		e.AtServer.Heard = 0
		isNew := g.edges[e.Key] == nil
		n := g.restoreLocked(&e)
		if n == nil {
			refused++
			continue
		}
		if isNew {
			added++
		}
		// absorb adds the counts, so the larger ones are restored afterward.
		client := n.AtClient.larger(e.AtClient)
		server := n.AtServer.larger(e.AtServer)
		n.absorb(&e, g.lim)
		n.AtClient = client
		n.AtServer = server
		g.markDirtyLocked(n)
	}
	g.news++
	return added, refused
}

// larger returns the maximum of each count.
func (t Tally) larger(o Tally) Tally {
	return Tally{
		Allowed:    max(t.Allowed, o.Allowed),
		Denied:     max(t.Denied, o.Denied),
		WouldDeny:  max(t.WouldDeny, o.WouldDeny),
		Waived:     max(t.Waived, o.Waived),
		Unanswered: max(t.Unanswered, o.Unanswered),
		Bytes:      max(t.Bytes, o.Bytes),
		Heard:      max(t.Heard, o.Heard),
	}
}
