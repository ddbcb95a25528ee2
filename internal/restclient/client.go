// Package restclient is the REST client for the Kubernetes API that the daemon and the kubectl plugin share. It addresses
// objects by path and encodes them as JSON. The typed clients of client-go are not used, because they link every API
// group.
package restclient

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// Client sends requests to an API server. It is safe for concurrent use.
type Client struct {
	// Connect returns the connection. It is called for every request.
	Connect func() (rest.Interface, error)
	// Timeout limits each request that is not a stream.
	Timeout time.Duration
	// Explain, if set, converts the errors of requests. Otherwise they are those of k8s.io/apimachinery/pkg/api/errors.
	Explain func(context.Context, error) error
}

// New returns a client for an existing connection.
func New(connection rest.Interface, timeout time.Duration) *Client {
	return &Client{Connect: func() (rest.Interface, error) { return connection, nil }, Timeout: timeout}
}

// Dial returns a connection for a configuration. It sends no request.
func Dial(config *rest.Config) (rest.Interface, error) {
	scheme := runtime.NewScheme() // only for errors
	metav1.AddToGroupVersion(scheme, metav1.SchemeGroupVersion)
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.ContentType = runtime.ContentTypeJSON
	return rest.UnversionedRESTClientFor(config)
}

// Request is one call to the API server.
type Request struct {
	Method  string     // default: GET, or PATCH if Patch is set
	Path    string     // such as /api/v1/namespaces/shop
	Query   url.Values // empty values are omitted
	Body    any        // sent as JSON
	Patch   types.PatchType
	Accept  string // default: JSON
	NoRetry bool   // ignore Retry-After
}

// Build returns a request in the form of client-go.
func (c *Client) Build(r Request) (*rest.Request, error) {
	connection, err := c.Connect()
	if err != nil {
		return nil, err
	}
	if r.Patch != "" {
		r.Method = http.MethodPatch
	}
	req := connection.Verb(cmp.Or(r.Method, http.MethodGet)).AbsPath(r.Path)
	req.SetHeader("Accept", cmp.Or(r.Accept, runtime.ContentTypeJSON))
	for key, values := range r.Query {
		for _, v := range values {
			if v != "" {
				req.Param(key, v)
			}
		}
	}
	if r.NoRetry {
		req.MaxRetries(0)
	}
	if r.Body == nil {
		return req, nil
	}
	data, err := json.Marshal(r.Body)
	return req.SetHeader("Content-Type", cmp.Or(string(r.Patch), runtime.ContentTypeJSON)).Body(data), err
}

// Do sends a request and decodes the response into out, unless out is nil.
func (c *Client) Do(ctx context.Context, r Request, out any) error {
	req, err := c.Build(r)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	result := req.Do(limited)
	err = result.Error()
	if err == nil && out != nil {
		data, _ := result.Raw()
		if err = json.Unmarshal(data, out); err != nil {
			err = fmt.Errorf("decode the response for %s: %w", r.Path, err)
		}
	}
	if err != nil && c.Explain != nil {
		return c.Explain(ctx, err)
	}
	return err
}

// Get reads an object into out.
func (c *Client) Get(ctx context.Context, path string, out any) error {
	return c.Do(ctx, Request{Path: path}, out)
}

// PatchField patches one top-level field of an object. It fails with a conflict if the object no longer has the
// resource version.
func (c *Client) PatchField(ctx context.Context, path string, patchType types.PatchType, version, field string, value any) error {
	body := map[string]any{"metadata": map[string]string{"resourceVersion": version}, field: value}
	return c.Do(ctx, Request{Path: path, Patch: patchType, Body: body}, nil)
}

// Stream sends a request and returns the body of the response, which the caller closes.
func (c *Client) Stream(ctx context.Context, r Request) (io.ReadCloser, error) {
	req, err := c.Build(r)
	if err != nil {
		return nil, err
	}
	return req.Stream(ctx)
}
