package config

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Cluster is the cluster section of the configuration. Without it the node works alone.
type Cluster struct {
	Name          string         // name: the cluster's name, required; nodes with a different cluster name are ignored
	KeyFile       string         // keyFile: AES keys in base64, one per line; the first encrypts, all decrypt; none disables encryption
	Bind          netip.AddrPort // bind: address and port to listen on, UDP and TCP; [::]:7946 listens on IPv4 and IPv6
	Advertise     netip.AddrPort // advertise: address at which others reach this node; default: bind, else that of the route to the seeds
	Seeds         []string       // seeds: nodes to join: host, host:port, or file:/PATH with one per line; in Kubernetes also all nodes that the API lists
	Trust         []PublicKey    // trust: public keys that may sign policies
	Unsigned      string         // unsigned: action for policies without a trusted signature: accept, alert or refuse; default: refuse where trust is set, else accept
	NodePodBlocks []netip.Prefix // nodePodBlocks: this node's own pod ranges
	StartWait     time.Duration  // startWait: how long a new container waits until the nodes of its peers know it; 0 to 10s
	Grace         time.Duration  // grace: how long a dead node's workloads keep their identity; 0 to 24h
}

// The actions for a policy that no trusted key has signed.
const (
	UnsignedAccept = "accept"
	UnsignedAlert  = "alert"
	UnsignedRefuse = "refuse"
)

// noEncryption is the keyFile value that disables encryption.
const noEncryption = "none"

// gossipPort is the default port of memberlist.
const gossipPort = 7946

// The limits of durations.
const (
	maxStartWait = 10 * time.Second
	maxGrace     = 24 * time.Hour
)

// PublicKey is an ed25519 key, in base64 as text.
type PublicKey ed25519.PublicKey

// UnmarshalText reads a key of 32 bytes.
func (k *PublicKey) UnmarshalText(text []byte) error {
	raw, err := base64.StdEncoding.DecodeString(string(text))
	if err != nil {
		return fmt.Errorf("key %q: %w", text, err)
	}
	if len(raw) != ed25519.PublicKeySize {
		return fmt.Errorf("key %q: %d bytes, want %d in base64", text, len(raw), ed25519.PublicKeySize)
	}
	*k = raw
	return nil
}

// listenAt is "address:port", or an address with the default port.
type listenAt netip.AddrPort

func (l *listenAt) UnmarshalText(text []byte) error {
	if a, err := netip.ParseAddr(string(text)); err == nil {
		*l = listenAt(netip.AddrPortFrom(a, gossipPort))
		return nil
	}
	at, err := netip.ParseAddrPort(string(text))
	if err != nil {
		return fmt.Errorf("%q: want address or address:port", text)
	}
	*l = listenAt(at)
	return nil
}

func defaultCluster() Cluster {
	return Cluster{
		Bind:      netip.AddrPortFrom(netip.IPv4Unspecified(), gossipPort),
		StartWait: 250 * time.Millisecond,
		Grace:     5 * time.Minute,
	}
}

// fields maps the keys of the cluster section to their destinations.
func (c *Cluster) fields() map[string]any {
	return map[string]any{
		"name":          &c.Name,
		"keyFile":       &c.KeyFile,
		"bind":          (*listenAt)(&c.Bind),
		"advertise":     (*listenAt)(&c.Advertise),
		"seeds":         &c.Seeds,
		"trust":         &c.Trust,
		"unsigned":      &c.Unsigned,
		"nodePodBlocks": &c.NodePodBlocks,
		"startWait":     &c.StartWait,
		"grace":         &c.Grace,
	}
}

// decodeCluster decodes the cluster section.
func decodeCluster(name, key string, value *yaml.Node, into **Cluster) []error {
	if value.Kind != yaml.MappingNode {
		return []error{at(name, value, "%s: want a mapping of keys to values", key)}
	}
	c := defaultCluster()
	*into = &c
	errs := decodeFields(name, key+".", value, c.fields())
	for k, v := range pairs(value) {
		blank := v.Tag == "!!null" || strings.TrimSpace(v.Value) == ""
		if k.Value == "keyFile" && blank { // an unfilled template must not disable encryption
			errs = append(errs, at(name, k, "%s.keyFile: empty; want the file of the cluster's keys, or %s to disable encryption",
				key, noEncryption))
		}
	}
	if c.KeyFile == noEncryption {
		c.KeyFile = ""
	}
	if c.Unsigned == "" {
		c.Unsigned = UnsignedAccept
		if len(c.Trust) > 0 {
			c.Unsigned = UnsignedRefuse
		}
	}
	return errs
}

// check reports invalid values.
func (c *Cluster) check(node string, reject func(key, format string, args ...any)) {
	if c == nil {
		return
	}
	// memberlist limits the cluster name to 255 bytes, and package gossip limits the node name to 253.
	if c.Name == "" || len(c.Name) > 255 {
		reject("cluster.name", "%d bytes; want 1 to 255", len(c.Name))
	}
	if len(node) > 253 || strings.ContainsAny(node, "/ \t\n") {
		reject("node", "%q: want a name of at most 253 bytes without slash or space, unique in the cluster", node)
	}
	if c.KeyFile != "" && !filepath.IsAbs(c.KeyFile) {
		reject("cluster.keyFile", "%q: want an absolute path", c.KeyFile)
	}
	for _, s := range c.Seeds {
		path, isFile := strings.CutPrefix(s, "file:")
		relative := isFile && !filepath.IsAbs(path)
		if s == "" || relative {
			reject("cluster.seeds", "%q: want host, host:port or file: with an absolute path", s)
		}
	}
	if a := c.Advertise; a.IsValid() && (a.Addr().IsUnspecified() || a.Addr().IsMulticast()) {
		reject("cluster.advertise", "%s: want an address of this node", a)
	}
	actions := []string{UnsignedAccept, UnsignedAlert, UnsignedRefuse}
	if !slices.Contains(actions, c.Unsigned) {
		reject("cluster.unsigned", "%q: want %s", c.Unsigned, strings.Join(actions, ", "))
	}
	if c.StartWait < 0 || c.StartWait > maxStartWait {
		reject("cluster.startWait", "%v: want a duration of 0 to %v", c.StartWait, maxStartWait)
	}
	if c.Grace < 0 || c.Grace > maxGrace {
		reject("cluster.grace", "%v: want a duration of 0 to %v", c.Grace, maxGrace)
	}
}
