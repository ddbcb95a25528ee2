// Package clusterconn is how `kubectl bulkhead` reaches a cluster: kubeconfig loading, a REST client with
// the user's credentials, and a transport to a daemon's API through pods/exec.
//
// The transport uses pods/exec because port forwarding would need a TCP listener that every process on the node could
// reach. An aggregated API server could block discovery and namespace deletion when it fails.
package clusterconn

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"

	"github.com/spf13/pflag"
	_ "k8s.io/client-go/plugin/pkg/client/auth/oidc" // kubeconfigs with auth-provider: oidc
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

const (
	dialTimeout    = 10 * time.Second
	requestTimeout = time.Minute
)

// Options are the flags that select a cluster and a user, as in kubectl.
type Options struct {
	Kubeconfig string
	Context    string
	As         string
	AsGroups   []string

	DaemonNamespace string // where Bulkhead is installed; if empty, it is detected
}

// Flags registers the options.
func (o *Options) Flags(f *pflag.FlagSet) {
	f.StringVar(&o.Kubeconfig, "kubeconfig", "", "use the Kubernetes cluster of this kubeconfig `file`")
	f.StringVar(&o.Context, "context", "", "use the Kubernetes cluster of this kubeconfig context")
	f.StringVar(&o.As, "as", "", "Kubernetes `user` to impersonate")
	f.StringArrayVar(&o.AsGroups, "as-group", nil, "Kubernetes `group` to impersonate; may be repeated")
	f.StringVar(&o.DaemonNamespace, "bulkhead-namespace", "", "Kubernetes `namespace` in which Bulkhead is installed (default: detected)")
}

// Given reports whether any option is set.
func (o *Options) Given() bool {
	return o.Kubeconfig+o.Context+o.As+o.DaemonNamespace != "" || len(o.AsGroups) > 0
}

// Client sends requests to a Kubernetes API server. It reads the kubeconfig at the first request, so commands that
// only use files need none. It is safe for concurrent use. Its errors are of type *api.Error.
type Client struct {
	*restclient.Client
	options Options
	loader  clientcmd.ClientConfig
	connect func() (*connection, error)
}

type connection struct {
	config *rest.Config
	rest   rest.Interface
}

// New returns a client for the cluster that the options, $KUBECONFIG or ~/.kube/config select.
func New(o Options, userAgent string) *Client {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = o.Kubeconfig
	overrides := &clientcmd.ConfigOverrides{CurrentContext: o.Context}
	c := &Client{options: o, loader: clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, overrides)}
	c.connect = sync.OnceValues(func() (*connection, error) {
		conn, err := c.newConnection(userAgent)
		if err != nil {
			return nil, configError(err)
		}
		return conn, nil
	})
	c.Client = &restclient.Client{Timeout: requestTimeout, Explain: c.explain, Connect: c.restInterface}
	return c
}

func (c *Client) restInterface() (rest.Interface, error) {
	conn, err := c.connect()
	if err != nil {
		return nil, err
	}
	return conn.rest, nil
}

func (c *Client) newConnection(userAgent string) (*connection, error) {
	config, err := c.loader.ClientConfig()
	if err != nil {
		return nil, err
	}
	// Impersonation is set here instead of in clientcmd.ConfigOverrides, which the in-cluster configuration ignores.
	if o := c.options; o.As != "" || len(o.AsGroups) > 0 {
		config.Impersonate = rest.ImpersonationConfig{UserName: o.As, Groups: o.AsGroups}
	}
	config.UserAgent = userAgent
	config.QPS = -1 // no client-side rate limit
	config.WarningHandler = rest.NoWarnings{}
	config.Dial = (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext
	client, err := restclient.Dial(config)
	return &connection{config, client}, err
}

// Namespace returns the namespace of the kubeconfig context, or "" if it names none.
func (c *Client) Namespace() string {
	raw, err := c.loader.RawConfig()
	if err != nil {
		return "" // the first request reports it
	}
	if current := raw.Contexts[cmp.Or(c.options.Context, raw.CurrentContext)]; current != nil {
		return current.Namespace
	}
	return ""
}

// User returns the name under which the API server knows the user, or "" if it is unknown.
func (c *Client) User(ctx context.Context) string {
	// SelfSubjectReview is v1 since Kubernetes 1.28, and v1beta1 in 1.27.
	for _, version := range []string{"authentication.k8s.io/v1", "authentication.k8s.io/v1beta1"} {
		var review struct {
			Status struct{ UserInfo struct{ Username string } }
		}
		body := map[string]string{"apiVersion": version, "kind": "SelfSubjectReview"}
		request := restclient.Request{Method: "POST", Path: "/apis/" + version + "/selfsubjectreviews", Body: body}
		if c.Do(ctx, request, &review) == nil {
			return review.Status.UserInfo.Username
		}
	}
	return c.options.As
}
