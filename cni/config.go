package cni

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
)

const (
	defaultTimeout = 10 * time.Second
	maxTimeout     = 5 * time.Minute  // a kubelet abandons a pod's network setup after about four minutes
	maxStatusWait  = 15 * time.Second // a kubelet's call to its runtime times out after 30 s
	retryInterval  = 100 * time.Millisecond
	maxSocketPath  = 107 // bytes; sun_path of unix(7) without its NUL
)

// Config is the plugin's section of a conflist, including the fields that the runtime adds:
//
//	{ "type": "bulkhead-cni",
//	  "socket": "/run/bulkhead/api.sock",   the daemon's socket
//	  "failurePolicy": "closed",            closed: ADD fails without the daemon, and the runtime retries
//	                                        open: ADD succeeds and is journaled for the daemon to adopt
//	                                        auto: open while the daemon has confirmed that nothing is enforced, else closed
//	  "timeout": "10s",                     for one call to the daemon; a Go duration up to 5m
//	  "pendingDir": "/run/bulkhead/pending",  the journal of failurePolicy open; default: beside the socket
//	  "capabilities": { "io.kubernetes.cri.pod-annotations": true, "dns": true } }
//
// Earlier releases reject the value auto, so the installer writes "cni.dev/bulkhead-auto": STATE-DIRECTORY instead of
// failurePolicy. They ignore that key, and so fall back to closed after a rollback.
//
// Unknown keys are errors, because a misspelled key would otherwise silently select the default.
type Config struct {
	Version    string // CNI version of the request, which the result must also use
	Network    string
	Socket     string
	Open       bool   // failurePolicy is "open"
	GraceDir   string // if failurePolicy is "auto", the daemon's state directory
	Timeout    time.Duration
	PendingDir string

	RuntimeConfig json.RawMessage   // capability arguments, as the runtime sent them
	Resolvers     []string          // DNS servers from the dns capability
	Labels        map[string]string // labels from args.cni.labels; see CONVENTIONS.md of CNI
	PrevResult    json.RawMessage   // nil when there is none

	Valid    []types.GCAttachment // GC: the attachments that are still in use
	ValidSet bool                 // GC: the request included that list; otherwise nothing may be removed
}

// foreignKeys are valid in the plugin's section but belong to the specification, libcni or Multus.
var foreignKeys = []string{
	"cniVersion", "name", "type", "args", "capabilities", "dns", "ipam", "ipMasq", "prevResult", "runtimeConfig",
	"deviceID", "pciBusID",
}

var ownKeys = []string{"socket", "failurePolicy", "timeout", "pendingDir"}

// DefaultConfig returns the default configuration.
func DefaultConfig() *Config {
	return &Config{Socket: api.DefaultSocket, Timeout: defaultTimeout, PendingDir: PendingDir(api.DefaultSocket)}
}

// ParseConfig parses the plugin's section. A non-nil Config is usable even with an error, because invalid keys keep
// their defaults; DEL relies on that. The error has code 7 (invalid network config) and names all invalid keys, or code
// 6 if the text is not a JSON object.
func ParseConfig(stdin []byte) (*Config, *types.Error) {
	var keys map[string]json.RawMessage
	if err := json.Unmarshal(stdin, &keys); err != nil {
		return nil, fail(types.ErrDecodingFailure, err, "the network configuration is not a JSON object")
	}
	c := DefaultConfig()
	p := keyParser{keys: keys}
	p.str("cniVersion", &c.Version)
	p.str("name", &c.Network)
	p.set("socket", c.SetSocket)
	p.str("cni.dev/bulkhead-auto", &c.GraceDir)
	p.set("failurePolicy", c.SetFailurePolicy)
	p.set("timeout", c.SetTimeout)
	p.pendingDir(c)
	p.runtimeConfig(c)
	p.labels(c)
	p.attachments(c)
	if raw := keys["prevResult"]; !absent(raw) {
		c.PrevResult = raw
	}
	p.unknown()
	if p.errs == nil {
		return c, nil
	}
	msgs := make([]string, len(p.errs))
	for i, err := range p.errs {
		msgs[i] = err.Error()
	}
	return c, fail(types.ErrInvalidNetworkConfig, nil, "network %q: %s", c.Network, strings.Join(msgs, "; "))
}

// keyParser parses keys one by one and collects their errors.
type keyParser struct {
	keys map[string]json.RawMessage
	errs []error
}

func (p *keyParser) errorf(format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf(format, args...))
}

func absent(raw json.RawMessage) bool { return len(raw) == 0 || bytes.Equal(raw, []byte("null")) }

// str sets *v and returns true, unless the key is absent or invalid.
func (p *keyParser) str(key string, v *string) bool {
	raw := p.keys[key]
	if absent(raw) {
		return false
	}
	var s string
	if err := json.Unmarshal(raw, &s); err != nil {
		p.errorf("%s %s: want a string", key, short(raw))
		return false
	}
	*v = s
	return true
}

// set passes the string value of a key to a setter and records its error.
func (p *keyParser) set(key string, setter func(string) error) {
	var s string
	given := p.str(key, &s)
	if !given {
		return
	}
	if err := setter(s); err != nil {
		p.errorf("%s %w", key, err)
	}
}

// SetSocket sets the daemon's socket, which must be an absolute path that fits in sun_path.
func (c *Config) SetSocket(s string) error {
	switch {
	case !filepath.IsAbs(s):
		return fmt.Errorf("%q: want an absolute path", s)
	case len(s) > maxSocketPath:
		return fmt.Errorf("%q: %d bytes, at most %d", s, len(s), maxSocketPath)
	}
	c.Socket = s
	c.PendingDir = PendingDir(s)
	return nil
}

// SetFailurePolicy accepts "auto", "closed" or "open".
func (c *Config) SetFailurePolicy(s string) error {
	c.Open = s == "open"
	if s == "auto" {
		c.GraceDir = cmp.Or(c.GraceDir, downtime.DefaultStateDir)
		return nil
	}
	c.GraceDir = ""
	if s != "open" && s != "closed" {
		return fmt.Errorf("%q: want auto, closed or open", s)
	}
	return nil
}

// SetTimeout accepts a Go duration.
func (c *Config) SetTimeout(s string) error {
	d, err := time.ParseDuration(s)
	switch {
	case err != nil:
		return fmt.Errorf(`%q: want a duration such as "10s"`, s)
	case d <= 0 || d > maxTimeout:
		return fmt.Errorf("%q: out of range, more than 0 and at most %v", s, maxTimeout)
	}
	c.Timeout = d
	return nil
}

func (p *keyParser) pendingDir(c *Config) {
	s := c.PendingDir
	given := p.str("pendingDir", &s)
	if given && !filepath.IsAbs(s) {
		p.errorf("pendingDir %q: want an absolute path", s)
		return
	}
	c.PendingDir = filepath.Clean(s)
}

func (p *keyParser) runtimeConfig(c *Config) {
	raw := p.keys["runtimeConfig"]
	if absent(raw) {
		return
	}
	var rc struct {
		// The convention is "servers", but containerd writes "Servers". encoding/json matches both.
		DNS struct{ Servers []string } `json:"dns"`
	}
	if err := json.Unmarshal(raw, &rc); err != nil {
		p.errs = append(p.errs, typeError("runtimeConfig", err))
		return
	}
	c.RuntimeConfig = raw
	c.Resolvers = rc.DNS.Servers
}

func (p *keyParser) labels(c *Config) {
	raw := p.keys["args"]
	if absent(raw) {
		return
	}
	var args struct {
		CNI struct {
			Labels []struct{ Key, Value string } `json:"labels"`
		} `json:"cni"`
	}
	if err := json.Unmarshal(raw, &args); err != nil {
		p.errs = append(p.errs, typeError("args", err))
		return
	}
	for _, l := range args.CNI.Labels {
		if l.Key == "" {
			p.errorf("args.cni.labels: a label without a key")
			continue
		}
		if c.Labels == nil {
			c.Labels = map[string]string{}
		}
		c.Labels[l.Key] = l.Value
	}
}

func (p *keyParser) attachments(c *Config) {
	raw := p.keys["cni.dev/valid-attachments"]
	if absent(raw) {
		return // treat null like a missing list, which must not remove every attachment
	}
	if err := json.Unmarshal(raw, &c.Valid); err != nil {
		p.errs = append(p.errs, typeError("cni.dev/valid-attachments", err))
		return
	}
	for i, a := range c.Valid {
		if a.ContainerID == "" || a.IfName == "" {
			p.errorf("cni.dev/valid-attachments[%d]: containerID and ifname are both required", i)
			return
		}
	}
	c.ValidSet = true
}

// unknown reports unknown keys.
func (p *keyParser) unknown() {
	for _, k := range slices.Sorted(maps.Keys(p.keys)) {
		known := slices.Contains(foreignKeys, k) || slices.Contains(ownKeys, k) || strings.HasPrefix(k, "cni.dev/")
		if !known {
			p.errorf("%q: unknown key; valid keys are %s", k, strings.Join(ownKeys, ", "))
		}
	}
}

// typeError describes a JSON type error in terms of the configuration rather than of Go types.
func typeError(key string, err error) error {
	var e *json.UnmarshalTypeError
	if !errors.As(err, &e) {
		return fmt.Errorf("%s: %w", key, err)
	}
	if e.Field != "" {
		key += "." + e.Field
	}
	return fmt.Errorf("%s: a JSON %s is not valid here", key, e.Value)
}

// short truncates a value for an error message.
func short(raw json.RawMessage) string {
	if len(raw) > 40 {
		return string(raw[:40]) + "…"
	}
	return string(raw)
}

// ParseArgs parses CNI_ARGS, "K1=V1;K2=V2", and accepts any key. As in the CNI library, the last value of a repeated
// key wins, because runtimes append their arguments to the user's.
func ParseArgs(s string) (map[string]string, error) {
	if s == "" {
		return nil, nil
	}
	args := map[string]string{}
	for _, pair := range strings.Split(s, ";") {
		if pair == "" {
			continue // a trailing semicolon
		}
		k, v, ok := strings.Cut(pair, "=")
		if !ok || k == "" {
			return nil, fmt.Errorf("CNI_ARGS: %q: want KEY=VALUE", pair)
		}
		args[k] = v
	}
	return args, nil
}

var errNoPrevResult = errors.New("no prevResult; bulkhead-cni creates no interface, so it must follow the plugin that does")
