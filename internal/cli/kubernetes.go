package cli

import (
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/backend"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
)

// selectCluster decides whether the command uses a Kubernetes cluster or a local socket.
func (env *Env) selectCluster(cmd *cobra.Command) error {
	local := env.socket != "" || env.Lab != ""
	wantsCluster := env.Plugin || env.kubeOptions.Given() || runtime.GOOS != "linux"
	switch {
	case env.namespace != "" && env.allNamespaces:
		return Usage(nil, "--namespace cannot be combined with --all-namespaces")
	case env.namespace != "" && strings.ContainsAny(env.namespace, "/%"):
		return Usage(nil, "namespace %q: want the name of a namespace", env.namespace)
	case env.kubeOptions.DaemonNamespace != "" && len(validation.IsDNS1123Label(env.kubeOptions.DaemonNamespace)) > 0:
		return Usage(nil, "--bulkhead-namespace %q: want the name of a namespace", env.kubeOptions.DaemonNamespace)
	case local && env.kubeOptions.Given():
		return Usage(nil, "--socket and --lab cannot be combined with the flags that select a Kubernetes cluster")
	case local || !wantsCluster:
		return nil
	}
	node := ""
	if f := cmd.Flags().Lookup("node"); f != nil && f.Value.Type() == "string" {
		node = f.Value.String()
	}
	version := ReadBuild().Version
	env.Kube = clusterconn.New(env.kubeOptions, "kubectl-bulkhead/"+version)
	canPrompt := env.Interactive && env.Output == "table"
	env.Backend = backend.New(env.Kube, clusterconn.NewDaemon(env.Kube, node, version), backend.Options{
		DefaultNamespace: env.defaultNamespace,
		Scope:            env.Namespace,
		OnlyNamespace:    env.namespace,
		DaemonNamespace:  env.kubeOptions.DaemonNamespace,
		Warn:             env.Warn,
		Now:              time.Now,
		Attended:         cmd.Name() == "ui" || canPrompt,
	})
	return nil
}

// Close rolls back a change of Kubernetes objects that still awaits confirmation.
func (env *Env) Close() error {
	if env.Backend == nil {
		return nil
	}
	return env.Backend.Close()
}

// Namespace returns the namespace that the command is limited to: that of --namespace, or else of the kubeconfig
// context. It is empty with --all-namespaces, or if neither names one.
func (env *Env) Namespace() string {
	if env.allNamespaces {
		return ""
	}
	return env.defaultNamespace()
}

// NamespaceFlag returns the value of --namespace, for commands that must not act on a namespace by default.
func (env *Env) NamespaceFlag() string { return env.namespace }

func (env *Env) defaultNamespace() string {
	if env.namespace == "" && env.Kube != nil {
		return env.Kube.Namespace()
	}
	return env.namespace
}
