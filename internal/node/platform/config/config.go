// Package config reads and validates the configuration file of the daemon. A [Config] is not modified after it is
// loaded.
package config

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/bulkhead-firewall/bulkhead/alert/sink"
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/files/downtime"
	"github.com/bulkhead-firewall/bulkhead/internal/holdercmd"
	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxConfig limits the configuration file, in bytes; a real one has a few hundred.
const maxConfig = 1 << 20

// The usual sockets of the runtimes of pods.
const (
	defaultContainerd = "/run/containerd/containerd.sock"
	defaultCRIO       = "/run/crio/crio.sock"
	defaultNRI        = "/run/nri/nri.sock"
)

// Config is the YAML configuration of the daemon. Every key has a default, and unknown keys are errors.
type Config struct {
	Socket             string                    // socket: unix socket of the API
	Node               string                    // node: this node's name; default: BULKHEAD_NODE of the environment, else the host's name
	StateDir           string                    // stateDir: folder of the store
	PolicyDir          string                    // policyDir: watched folder of policies; "" disables it
	InventoryDir       string                    // inventoryDir: watched folder of Kubernetes manifests, for labels, Services and pods of other nodes; "" disables it
	DefaultMode        policy.Mode               // defaultMode: mode of services without their own: learn, alert or enforce
	NamespaceModes     map[string]policy.Mode    // namespaceModes: default modes by namespace, such as {kube-system: learn}
	PromoteConnections uint64                    // promoteConnections: minimum number of connections for promoting a shadow
	PromoteAge         time.Duration             // promoteAge: minimum age for promoting a shadow
	AllowNode          bool                      // allowNode: the node may always connect to its own workloads
	NodeSources        []NodeSource              // nodeSources: further source addresses that count as the node, for probes that it translates; istio-ambient stands for those of Istio
	AllowDNS           bool                      // allowDNS: workloads may query their own resolvers, unless a rule denies it
	OnDeny             OnDeny                    // onDeny: action for denied packets unless a policy sets one: Drop, Reject, or {egress: Reject, ingress: Drop}
	ExemptInterfaces   []string                  // exemptInterfaces: names of secondary interfaces, such as net1 of Multus, that are neither filtered nor observed
	MaxEntries         int                       // maxEntries: allowed and denied entries (peer, protocol, port) of one workload, up to about 220 bytes of kernel memory each; more raise an alert, and additions beyond twice as many are refused
	DropUnreadAnswers  bool                      // dropUnreadAnswers: while the daemon is down, drop DNS responses to workloads whose policies allow DNS names; otherwise they pass unread
	Namespace          string                    // namespace: namespace for workloads whose runtime has none, such as Podman
	Containerd         string                    // containerd: socket of containerd, queried for running pods and labels; "" disables it
	Podman             string                    // podman: socket of Podman's API, queried for labels; "" disables it
	Docker             string                    // docker: socket of dockerd, watched for new containers; "" disables it
	CRIO               string                    // crio: socket of CRI-O, queried for running pods; "" disables it
	NRI                string                    // nri: socket of the runtime's NRI, through which pods get rules if the CNI chain missed them; "" disables it. The default applies only while containerd or crio has its default
	Resolvers          []netip.Addr              // resolvers: resolvers of all workloads, besides those that the runtime configured for each
	Networks           map[string][]netip.Prefix // networks: named networks for policies and the graph, such as {office: [192.0.2.0/24]}
	PodBlocks          []netip.Prefix            // podBlocks: the cluster's pod ranges
	AlertLog           string                    // alertLog: file of alerts, one JSON object per line; "" disables it
	AlertLogSize       int64                     // alertLogSize: MiB at which the alert log is rotated
	Alerts             Alerts                    // alerts: parameters of detection
	History            History                   // history: the record of calls, changes and protection in stateDir
	Sinks              []sink.Config             // sinks: receivers of alerts
	Responses          []Response                // responses: automatic responses to alerts
	Traces             CollectorURL              // traces: URL of an OpenTelemetry collector for traces of policy changes
	Metrics            ListenAddress             // metrics: address:port for Prometheus and probes; default: off
	LabelOrder         []string                  // labelOrder: labels that name a service, the first found wins; default: the name of the workload's owner
	LogLevel           string                    // logLevel: debug, info, warn or error
	Holder             string                    // holder: socket of bulkheadd holder; "" works without one
	Group              string                    // group: numeric id or name of the operators' group; default: root only
	ViewerGroup        string                    // viewerGroup: numeric id or name of the group with read-only access
	Cluster            *Cluster                  // cluster: cluster membership; default: standalone
	Kubernetes         *Kubernetes               // kubernetes: the API server that provides pods and policies; default: none
	UI                 *UI                       // ui: serves the service map over the network; default: off
}

// Default returns the configuration that applies without a file.
func Default() Config {
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	if node := os.Getenv("BULKHEAD_NODE"); node != "" { // the name of a Kubernetes Node may differ from the host name
		host = node
	}
	return Config{
		Socket:             api.DefaultSocket,
		Node:               host,
		StateDir:           downtime.DefaultStateDir,
		PolicyDir:          "/etc/bulkhead/policies",
		InventoryDir:       "/etc/bulkhead/inventory",
		DefaultMode:        policy.Learn,
		PromoteConnections: 1000,
		PromoteAge:         time.Hour,
		AllowNode:          true,
		AllowDNS:           true,
		OnDeny:             OnDeny{policy.Drop, policy.Drop},
		MaxEntries:         1 << 18,
		Namespace:          "default",
		Containerd:         defaultContainerd,
		Podman:             "/run/podman/podman.sock",
		Docker:             "/run/docker.sock",
		CRIO:               defaultCRIO,
		NRI:                defaultNRI,
		AlertLog:           "/var/log/bulkhead/alerts.jsonl",
		AlertLogSize:       64,
		History:            History{Days: 30, Size: 256, Interval: 5 * time.Minute},
		LogLevel:           "info",
		Holder:             holdercmd.DefaultSocket,
	}
}

// fields maps the top-level keys to their destinations.
func (c *Config) fields() map[string]any {
	return map[string]any{
		"socket":             &c.Socket,
		"node":               &c.Node,
		"stateDir":           &c.StateDir,
		"policyDir":          &c.PolicyDir,
		"inventoryDir":       &c.InventoryDir,
		"defaultMode":        &c.DefaultMode,
		"namespaceModes":     &c.NamespaceModes,
		"promoteConnections": &c.PromoteConnections,
		"promoteAge":         &c.PromoteAge,
		"exemptInterfaces":   &c.ExemptInterfaces,
		"allowNode":          &c.AllowNode,
		"allowDNS":           &c.AllowDNS,
		"dropUnreadAnswers":  &c.DropUnreadAnswers,
		"onDeny":             &c.OnDeny,
		"maxEntries":         &c.MaxEntries,
		"namespace":          &c.Namespace,
		"containerd":         &c.Containerd,
		"podman":             &c.Podman,
		"docker":             &c.Docker,
		"crio":               &c.CRIO,
		"nri":                &c.NRI,
		"nodeSources":        &c.NodeSources,
		"resolvers":          &c.Resolvers,
		"networks":           &c.Networks,
		"podBlocks":          &c.PodBlocks,
		"alertLog":           &c.AlertLog,
		"alertLogSize":       &c.AlertLogSize,
		"alerts":             &c.Alerts,
		"history":            &c.History,
		"metrics":            &c.Metrics,
		"traces":             &c.Traces,
		"sinks":              &c.Sinks,
		"responses":          &c.Responses,
		"labelOrder":         &c.LabelOrder,
		"logLevel":           &c.LogLevel,
		"holder":             &c.Holder,
		"group":              &c.Group,
		"viewerGroup":        &c.ViewerGroup,
		"cluster":            &c.Cluster,
		"kubernetes":         &c.Kubernetes,
		"ui":                 &c.UI,
	}
}

// Load reads a file over the defaults. It returns all errors, each as "file:line:column: key: cause".
func Load(file string) (Config, error) {
	data, err := Read(file)
	if err != nil {
		return Config{}, err
	}
	return Parse(file, data)
}

// Read returns the text of a configuration file.
func Read(file string) ([]byte, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxConfig {
		return nil, fmt.Errorf("%s: %d bytes, limit %d", file, info.Size(), maxConfig)
	}
	return os.ReadFile(file)
}

// Parse reads a configuration from data; name is for messages.
func Parse(name string, data []byte) (Config, error) {
	c := Default()
	root, err := singleDocument(name, data)
	if err != nil {
		return Config{}, err
	}
	if root == nil {
		return c, c.check(name)
	}
	if root.Kind != yaml.MappingNode {
		return Config{}, at(name, root, "want a mapping of keys to values")
	}
	if errs := decodeFields(name, "", root, c.fields()); len(errs) > 0 {
		return Config{}, errors.Join(errs...)
	}
	// A daemon that was directed away from the machine's runtimes must not decide whether their pods start.
	if c.Containerd != defaultContainerd && c.CRIO != defaultCRIO && !hasKey(root, "nri") {
		c.NRI = ""
	}
	return c, c.check(name)
}

// IsEmpty reports whether the text of a configuration has nothing but white space, comments and empty documents.
func IsEmpty(data []byte) bool {
	root, err := singleDocument("", data)
	return err == nil && root == nil
}

func hasKey(mapping *yaml.Node, key string) bool {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return true
		}
	}
	return false
}

// singleDocument returns the root of the only YAML document in a file, or nil if there is none.
func singleDocument(name string, data []byte) (*yaml.Node, error) {
	data, err := manifest.Text(name, data)
	if err != nil {
		return nil, err
	}
	var root *yaml.Node
	for _, d := range manifest.Split(data) {
		n, err := d.Root()
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s:%w", name, err)
		case n != nil && root != nil:
			return nil, fmt.Errorf("%s:%d: a second document; the configuration must be a single document", name, d.Line)
		case n != nil:
			root = n
			shift(root, d.Line-1)
		}
	}
	return root, nil
}
