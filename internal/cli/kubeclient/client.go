// Package kubeclient is how `kubectl bulkhead` reaches a cluster: kubeconfig loading, a small REST client that uses
// the user's credentials, and a transport to a daemon's API through pods/exec.
package kubeclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	_ "k8s.io/client-go/plugin/pkg/client/auth/oidc" // kubeconfigs with auth-provider: oidc
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	dialTimeout    = 10 * time.Second
	requestTimeout = time.Minute
)

// MergePatch is the content type of a JSON merge patch.
const MergePatch = "application/merge-patch+json"

// Options are the flags that select a cluster and a user, as in kubectl.
type Options struct {
	Kubeconfig string
	Context    string
	As         string
	AsGroups   []string

	DaemonNamespace string // where Bulkhead is installed; empty: detected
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
	options Options
	loader  clientcmd.ClientConfig
	connect func() (*connection, error)
}

type connection struct {
	config *rest.Config
	rest   *rest.RESTClient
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
	return c
}

func (c *Client) newConnection(userAgent string) (*connection, error) {
	config, err := c.loader.ClientConfig()
	if err != nil {
		return nil, err
	}
	if o := c.options; o.As != "" || len(o.AsGroups) > 0 { // not an override, which the in-cluster configuration ignores
		config.Impersonate = rest.ImpersonationConfig{UserName: o.As, Groups: o.AsGroups}
	}
	scheme := runtime.NewScheme() // only for errors
	metav1.AddToGroupVersion(scheme, metav1.SchemeGroupVersion)
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.UserAgent, config.QPS, config.WarningHandler = userAgent, -1, rest.NoWarnings{}
	config.Dial = (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext
	client, err := rest.UnversionedRESTClientFor(config)
	return &connection{config, client}, err
}

// Namespace returns the namespace of the kubeconfig context, or "" if it names none.
func (c *Client) Namespace() string {
	raw, err := c.loader.RawConfig()
	if err != nil {
		return "" // the first request reports it
	}
	name := c.options.Context
	if name == "" {
		name = raw.CurrentContext
	}
	if current := raw.Contexts[name]; current != nil {
		return current.Namespace
	}
	return ""
}

// Request is one call to the API server.
type Request struct {
	Method      string
	Path        string // such as /api/v1/namespaces/shop
	Query       url.Values
	Body        any    // sent as JSON
	ContentType string // default: application/json
}

// Get reads an object or a list into out.
func (c *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	return c.Do(ctx, Request{Method: "GET", Path: path, Query: query}, out)
}

// Do sends a request and decodes the response into out, unless out is nil.
func (c *Client) Do(ctx context.Context, r Request, out any) error {
	conn, err := c.connect()
	if err != nil {
		return err
	}
	req, err := conn.request(r)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	result := req.Do(limited)
	if err := result.Error(); err != nil {
		return conn.explain(ctx, err)
	}
	if out == nil {
		return nil
	}
	data, _ := result.Raw()
	if err := json.Unmarshal(data, out); err != nil {
		return conn.explain(ctx, fmt.Errorf("decode the response to %s %s: %w", r.Method, r.Path, err))
	}
	return nil
}

func (c *connection) request(r Request) (*rest.Request, error) {
	req := c.rest.Verb(r.Method).AbsPath(r.Path)
	for key, values := range r.Query {
		for _, v := range values {
			req.Param(key, v)
		}
	}
	if r.Body == nil {
		return req, nil
	}
	if r.ContentType == "" {
		r.ContentType = runtime.ContentTypeJSON
	}
	data, err := json.Marshal(r.Body)
	return req.SetHeader("Content-Type", r.ContentType).Body(data), err
}

// User returns the name under which the API server knows the user, or "" if it is unknown.
func (c *Client) User(ctx context.Context) string {
	for _, version := range []string{"authentication.k8s.io/v1", "authentication.k8s.io/v1beta1"} { // since 1.28 and 1.27
		var review struct {
			Status struct{ UserInfo struct{ Username string } }
		}
		body := map[string]string{"apiVersion": version, "kind": "SelfSubjectReview"}
		if c.Do(ctx, Request{Method: "POST", Path: "/apis/" + version + "/selfsubjectreviews", Body: body}, &review) == nil {
			return review.Status.UserInfo.Username
		}
	}
	return c.options.As
}
