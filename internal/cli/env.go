// Package cli provides the parts that all bulkhead commands share: global flags, input files, output formats
// and exit codes. [Env] is the state of one invocation.
package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/backend"
	"github.com/bulkhead-firewall/bulkhead/internal/cli/clusterconn"
	"github.com/bulkhead-firewall/bulkhead/internal/text/terminal"
)

// labFolder contains the API socket of each lab, at NAME/api.sock.
const labFolder = "/run/bulkhead-lab"

// Env is the state of one invocation: its standard streams and the values of the shared flags.
type Env struct {
	daemon daemonState // see [watchedTransport]

	In          io.Reader
	Out, Err    io.Writer
	Color       bool // Out is a terminal and NO_COLOR is not set
	Interactive bool // In is a terminal, so the user can answer a prompt

	socket string
	Lab    string
	Node   string // the value of --node; empty means all nodes
	Output string // table, wide, name, json or yaml

	Plugin        bool                // the program was started as kubectl-bulkhead
	Kube          *clusterconn.Client // nil if the command uses a local socket
	Backend       *backend.Cluster    // nil if the command uses a local socket
	kubeOptions   clusterconn.Options
	namespace     string
	allNamespaces bool
	only          string // the namespace that responses are filtered by; empty means no filter
	directories   directories

	// WritesForKubernetes is set by a command that finds manifests in its input. The folder of --out is then for a cluster.
	WritesForKubernetes bool

	Watch         bool // --watch was given
	untilStopped  bool // see RunUntilStopped
	WatchInterval time.Duration
	lastWarning   string             // see Warn
	lastMissing   string             // see WarnMissing
	held          *heldResult        // nil unless a [Env.Refusable] command runs for a program
	progress      *terminal.Progress // nil unless Err is a terminal

	// commands maps the name of a command, such as "status", to the text that replaces "bulkhead status" in messages.
	// It is nil if they need no change. See adaptSuggestions.
	commands map[string]string
	brief    bool // see [Env.Everyday]

	command   string // path of the running command, such as "bulkhead policy lint"
	StdinArgs string // arguments that make the command read stdin, for hints; empty means "-f -"
	input     inputBudget
	recursive bool // read subdirectories
	verbose   bool // report each skipped file and object
}

// NewEnv returns the environment of a process with the given standard streams.
func NewEnv(in io.Reader, out, err io.Writer) *Env {
	return &Env{WatchInterval: watchInterval, In: in, Out: out, Err: err, Color: hasColor(out), Interactive: IsTerminal(in)}
}

// CheckGlobals validates the global flags before cmd runs, and selects the cluster and the namespace from them.
func (env *Env) CheckGlobals(cmd *cobra.Command) error {
	env.command = cmd.CommandPath()
	formats := strings.Fields("table wide json yaml " + cmd.Annotations["output"])
	if !slices.Contains(formats, env.Output) {
		last := len(formats) - 1
		return Usage(nil, "output %q: want %s or %s", env.Output, strings.Join(formats[:last], ", "), formats[last])
	}
	if err := env.checkLab(); err != nil {
		return err
	}
	err := env.selectCluster(cmd)
	env.adaptSuggestions(cmd)
	if err == nil {
		env.limitNamespace(cmd)
	}
	return err
}

// checkLab validates --lab.
func (env *Env) checkLab() error {
	if env.Lab == "" {
		return nil
	}
	if env.socket != "" {
		return Usage(nil, "--lab cannot be combined with --socket")
	}
	if strings.ContainsRune(env.Lab, '/') || env.Lab == "." || env.Lab == ".." {
		return Usage(nil, "lab %q: want the lab's name, not a path", env.Lab)
	}
	if _, err := os.Stat(filepath.Join(labFolder, env.Lab)); os.IsNotExist(err) {
		return fmt.Errorf("lab %s: not up; start it with: bulkhead-lab up --name %s -f FILES", env.Lab, env.Lab)
	}
	return nil
}

// Client returns a client for the selected daemon. It does not connect yet.
func (env *Env) Client() *api.Client {
	c := env.RawClient()
	c.Each(func(response any) {
		env.filter(response)
		env.Sanitize(response)
		env.rememberDisplayNames(response)
	})
	return c
}

// RawClient is like Client, but it does not make text safe for a terminal.
func (env *Env) RawClient() *api.Client {
	env.directories.usesDaemon.Store(true)
	var c *api.Client
	if env.Backend != nil {
		c = api.NewClientWithTransport("the cluster", env.watched(env.Backend, "kubectl bulkhead"))
	} else {
		c = api.NewClientWithTransport(env.SocketPath(), env.watched(socketTransport(env.SocketPath()), "bulkhead"))
	}
	c.During(env.doingRequest)
	return c
}

// SocketPath returns the daemon socket selected by --lab, --socket or BULKHEAD_SOCKET.
func (env *Env) SocketPath() string {
	if env.Lab != "" {
		return filepath.Join(labFolder, env.Lab, "api.sock")
	}
	return cmp.Or(env.socket, os.Getenv("BULKHEAD_SOCKET"), api.DefaultSocket)
}

// GlobalFlags registers the flags that every command accepts.
func (env *Env) GlobalFlags(root *cobra.Command) {
	f := root.PersistentFlags()
	f.StringVar(&env.socket, "socket", "", "path of the daemon's socket (environment BULKHEAD_SOCKET; default "+api.DefaultSocket+")")
	f.StringVar(&env.Lab, "lab", "", "use the daemon of this lab ("+labFolder+"/LAB/api.sock)")
	f.StringVarP(&env.Output, "output", "o", "table", "output format: table, wide, json or yaml; lists also support name")
	f.StringVarP(&env.namespace, "namespace", "n", "",
		"limit the command to this namespace or Compose project, and resolve bare names in it")
	f.BoolVarP(&env.allNamespaces, "all-namespaces", "A", false, "ignore the namespace of the kubeconfig context")
	env.kubeOptions.Flags(f)
	Complete(root, "output", "table", "wide", "name", "json", "yaml")
}
