package cluster

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
)

// keysWait limits how long nodes are waited for.
const keysWait = 10 * time.Second

// ClusterKeys runs a key operation on all nodes. The report has the keys of each node and any failure.
func (c *Member) ClusterKeys(ctx context.Context, o api.KeyOrder) (api.KeyReport, error) {
	if c == nil {
		return api.KeyReport{}, api.Errorf(api.BadRequest, "%v", errAlone)
	}
	ctx, cancel := context.WithTimeout(ctx, keysWait)
	defer cancel()
	states, err := c.runKeyCommand(ctx, o)
	if errors.Is(err, gossip.ErrNotEncrypted) {
		return api.KeyReport{}, api.Errorf(api.Conflict, "%v", err)
	}
	if _, ok := errors.AsType[*api.Error](err); ok {
		return api.KeyReport{}, err
	}
	out := api.KeyReport{Nodes: []api.NodeKeys{}}
	for _, s := range states {
		out.Nodes = append(out.Nodes, api.NodeKeys{
			Node:    s.Node,
			Primary: s.Primary,
			Keys:    append([]string{}, s.Keys...),
			Error:   s.Error,
		})
	}
	if err != nil {
		out.Refused = err.Error()
	}
	if o.Do != api.KeysList {
		command := strings.TrimSpace(o.Do + " " + o.Fingerprint)
		c.audit.Record(ctx, "cluster keys", api.AuditChange{Name: command, After: cmp.Or(out.Refused, "done")})
	}
	return out, nil
}

func (c *Member) runKeyCommand(ctx context.Context, o api.KeyOrder) ([]gossip.KeyState, error) {
	switch o.Do {
	case api.KeysList:
		return c.Keys(ctx)
	case api.KeysInstall:
		key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(o.Key))
		if err != nil || !validKeySize(key) {
			return nil, api.Errorf(api.BadRequest, "key: want 16, 24 or 32 bytes in base64, from bulkhead cluster keys generate")
		}
		return c.InstallKey(ctx, key)
	case api.KeysUse, api.KeysRemove:
		name, err := c.keyNamed(ctx, o.Fingerprint)
		if err != nil {
			return nil, err
		}
		if o.Do == api.KeysUse {
			return c.UseKey(ctx, name)
		}
		return c.RemoveKey(ctx, name)
	}
	return nil, api.Errorf(api.BadRequest, "do %q: want %s, %s, %s or %s",
		o.Do, api.KeysList, api.KeysInstall, api.KeysUse, api.KeysRemove)
}

// keyNamed expands a prefix of a fingerprint.
func (c *Member) keyNamed(ctx context.Context, prefix string) (string, error) {
	if prefix == "" {
		return "", api.Errorf(api.BadRequest, "a key fingerprint is required; see bulkhead cluster keys list")
	}
	states, _ := c.Keys(ctx) // the operation itself reports unreachable nodes
	var matches []string
	for _, s := range states {
		for _, k := range s.Keys {
			if strings.HasPrefix(k, prefix) && !slices.Contains(matches, k) {
				matches = append(matches, k)
			}
		}
	}
	switch len(matches) {
	case 0:
		return "", api.Errorf(api.NotFound, "key %s: no node has it; install it first", prefix)
	case 1:
		return matches[0], nil
	}
	return "", api.Errorf(api.BadRequest, "key %s: the prefix matches %s; use a longer one", prefix, strings.Join(matches, ", "))
}
