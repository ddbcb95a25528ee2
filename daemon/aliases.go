package daemon

import (
	"io"
	"log/slog"

	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/uninstall"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/config"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/version"
)

// This file is the public interface to types and functions of internal/node.

// AlertsConfig has the parameters of attack detection. Defaults follow the papers cited in package alert.
type AlertsConfig = config.Alerts

// ClusterConfig is the cluster section of the configuration. Without it the node works alone.
type ClusterConfig = config.Cluster

// PublicKey is an ed25519 key, in base64 as text.
type PublicKey = config.PublicKey

// Config is the YAML configuration of the daemon. Every key has a default, and unknown keys are errors.
type Config = config.Config

// CollectorURL is the HTTP address of an OpenTelemetry collector. It is empty if there is no collector.
type CollectorURL = config.CollectorURL

// ListenAddress is "address:port", or ":port" for all addresses. The empty string disables the listener.
type ListenAddress = config.ListenAddress

// KubernetesConfig is the kubernetes section of the configuration.
type KubernetesConfig = config.Kubernetes

// OnDeny is the default action for denied packets in each direction. In the file it is one word or a mapping.
type OnDeny = config.OnDeny

// NodeSource is a source address of the node's own traffic, or the name of a preset.
type NodeSource = config.NodeSource

// Response is a rule for an automatic response to alerts.
type Response = config.Response

// UIConfig is the ui section of the configuration, which serves the service map over the network.
type UIConfig = config.UI

// StoredPending is a change that is undone at its deadline unless it is confirmed.
type StoredPending = store.Pending

// StoredNames are the DNS names that one workload learned. They belong to its network namespace, not to its container ID.
type StoredNames = store.StoredNames

// StoredEvidence counts the connections of the workloads that a shadow selects, by their verdicts with and without
// all shadows.
type StoredEvidence = store.Evidence

// ShadowEdge is an edge on which a shadow and the active policies differ.
type ShadowEdge = store.ShadowEdge

// ShadowKey identifies a ShadowEdge.
type ShadowKey = store.ShadowKey

// ServicePhase records which phases of a service's life a shadow has seen.
type ServicePhase = store.ServicePhase

// Left describes the kernel state at a clean shutdown, so that the next daemon can skip reading unchanged rules.
type Left = store.Shutdown

// ErrStoreHeld indicates that another daemon works on the same state.
var ErrStoreHeld = store.ErrHeld

// Store is the daemon's state on disk, a bbolt file that one process opens at a time. Every write is one transaction,
// which is on disk when the call returns. A failed write changes nothing.
type Store = store.Store

// ErrStoreDamaged indicates that the file of the store is inconsistent.
var ErrStoreDamaged = store.ErrDamaged

// StoredWorkload is the record from which a later daemon takes over a workload.
type StoredWorkload = store.Workload

// StoredInterface is one interface of a StoredWorkload.
type StoredInterface = store.Interface

// StoredPolicy is a policy applied through the API. Its key, not its text, determines whether it is a shadow.
type StoredPolicy = store.Policy

// Change is one atomic update of policies, modes and their policy history.
type Change = store.Change

// Hash is the SHA-256 of a policy's text without the blanks around it.
type Hash = store.Hash

// StoredGeneration is one applied change with the values that it replaced. An earlier state is the current one with
// later generations reverted, so a generation costs only as much as it changes.
type StoredGeneration = store.Generation

// StoredChange is one policy before and after a generation. A nil value means that the policy does not exist.
type StoredChange = store.PolicyChange

// StoredState is one version of a policy. The text of a policy from policyDir is not stored, so such a policy can be
// restored only by restoring its file.
type StoredState = store.PolicyState

// StoredModeChange is a service's own mode before and after a generation. A nil value means that the service has no
// mode of its own. The service "*" stands for the default mode, which applies to such services.
type StoredModeChange = store.ModeChange

// DefaultConfig returns the configuration that applies without a file.
func DefaultConfig() Config { return config.Default() }

// LoadConfig reads a file over the defaults. It returns all errors, each as "file:line:column: key: cause".
func LoadConfig(file string) (Config, error) { return config.Load(file) }

// ParseConfig reads a configuration from data; name is for messages.
func ParseConfig(name string, data []byte) (Config, error) { return config.Parse(name, data) }

// ParseLevel reads debug, info, warn or error.
func ParseLevel(s string) (slog.Level, error) { return config.ParseLevel(s) }

// Release removes the rules of all workloads while no daemon is running. It finds the workloads through the store and the
// holder, either of which may be missing. paths names further network namespaces. The next daemon applies its rules
// again. Release fails if a daemon is running; otherwise it releases what it can and reports the rest.
func Release(cfg Config, paths []string, out io.Writer) error {
	return uninstall.Release(cfg, paths, out)
}

// Version returns the module version or the VCS revision of the program.
func Version() string { return version.Release() }

// OpenStore opens or creates the store in the folder. It fails with ErrStoreHeld, with ErrStoreDamaged, if a later
// release has changed the store's schema, or with an error of the file system.
func OpenStore(dir string) (*Store, error) { return store.Open(dir) }
