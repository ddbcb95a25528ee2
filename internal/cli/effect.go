package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/policytools/folder"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxEffectLines limits the effect of a user's own files, unless the output is wide.
const maxEffectLines = 20

// PrintEffect prints the beginning of an effect, which may be nil.
func (env *Env) PrintEffect(w io.Writer, e *api.Effect) {
	lines := EffectLines(env.ShowEffect(e))
	if more := len(lines) - maxEffectLines; more > 1 && env.Output != "wide" {
		lines = append(lines[:maxEffectLines], fmt.Sprintf("… and %d more changes of permissions; -o wide lists them", more))
	}
	for _, line := range lines {
		fmt.Fprintln(w, line)
	}
}

// EffectLines describes an effect, which may be nil. Peers that change in the same way at one end share a line.
func EffectLines(e *api.Effect) (lines []string) {
	if e == nil {
		return nil
	}

	index := map[string]int{}
	add := func(verb, ports string, c api.PermissionChange) {
		link := "to"
		if c.Direction == policy.Ingress.String() {
			link = "from"
		}
		if c.Temporary {
			ports += ", for a limited time,"
		}
		peer := c.Peer
		if len(c.Except) > 0 {
			peer += " (except " + strings.Join(c.Except, ", ") + ")"
		}

		head := fmt.Sprintf("%s  %s of %s: %s %s ", verb, c.Direction, c.Service, ports, link)
		if i, found := index[head]; found {
			lines[i] += ", " + quote.Text(peer)
			return
		}
		index[head] = len(lines)
		lines = append(lines, quote.Text(head+peer))
	}

	for _, c := range e.Changes {
		if c.Gains != "" {
			add("gains", c.Gains, c)
		}
	}
	for _, c := range e.Changes {
		if c.Loses != "" {
			add("loses", c.Loses, c)
		}
	}
	if e.Truncated {
		lines = append(lines, "… and more changes than one preview can list; preview the change in parts")
	}
	return lines
}

// Folder reads the directory of --out for a patch. It returns nil if dir is empty.
func (env *Env) Folder(dir string) (*api.Folder, error) {
	if dir == "" {
		return nil, nil
	}
	files, err := folder.Read(dir)
	folder := &api.Folder{Files: files}
	if env.Kube != nil {
		folder.Namespace = env.defaultNamespace()
	}
	return folder, err
}

// Patch returns the edits for an intent. Its texts are not escaped for a terminal.
func (env *Env) Patch(ctx context.Context, r api.PatchRequest) (api.Patch, error) {
	if env.Backend != nil {
		env.Backend.AllowOtherNamespaces() // a call needs a rule at both of its ends
	}
	p, err := env.RawClient().Patch(ctx, r)
	if api.HasCode(err, api.NotFound) {
		// An empty intent names nothing that could be missing.
		if _, probe := env.RawClient().Patch(ctx, api.PatchRequest{}); api.HasCode(probe, api.NotFound) {
			err = errors.New("the daemon is older than v0.6.0 and cannot write this change; upgrade it, or use its own version of this program")
		}
	}
	return p, err
}
