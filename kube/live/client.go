package live

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/url"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// Config selects an API server: that of a kubeconfig file, or that of the cluster in which the process runs.
type Config struct {
	Kubeconfig string
	InCluster  bool
	LabelOrder []string // labels that name a pod's service; empty for the built-in order
	Agent      string   // User-Agent, such as "bulkheadd/1.2.3"
}

// requestTimeout limits a request that is not a list or a watch.
const requestTimeout = 10 * time.Second

// connect returns a REST client for the API server. It sends no request.
func (c *Config) connect() (rest.Interface, error) { return c.connectAt(50) }

// connectAt is like connect, with a limit in requests per second.
func (c *Config) connectAt(qps float32) (rest.Interface, error) {
	var config *rest.Config
	var err error
	if c.InCluster {
		config, err = rest.InClusterConfig()
	} else {
		config, err = clientcmd.BuildConfigFromFlags("", c.Kubeconfig)
	}
	if err != nil {
		return nil, err
	}
	config.UserAgent = c.Agent
	config.APIPath = "/"
	config.QPS = qps
	config.Burst = 100
	return restclient.Dial(config)
}

// open sends the list or watch request of a reflector and returns the body of the response.
func (f *follower) open(ctx context.Context, o metav1.ListOptions, watching bool) (io.ReadCloser, error) {
	version, err := f.version(ctx)
	if err != nil {
		return nil, err
	}
	q := url.Values{
		"resourceVersion":      {o.ResourceVersion},
		"resourceVersionMatch": {string(o.ResourceVersionMatch)},
		"continue":             {o.Continue},
		"labelSelector":        {f.resource.selector},
	}
	if o.Limit > 0 {
		q.Set("limit", strconv.FormatInt(o.Limit, 10))
	}
	if watching {
		q.Set("watch", "true")
		q.Set("allowWatchBookmarks", "true")
		q.Set("timeoutSeconds", strconv.FormatInt(*o.TimeoutSeconds, 10))
	}
	path := f.resource.path(version) + "/" + string(f.kind)
	return f.client.Stream(ctx, restclient.Request{Path: path, Query: q, Accept: f.kind.accept()})
}

// events decodes the response to a watch request.
type events struct {
	f    *follower
	body io.ReadCloser
	r    *bufio.Reader // buffers body
	dec  *json.Decoder // reads from r; nil until the response is known to be JSON

	writes lastWrites
}

// jsonEvent is a watch event whose object is decoded as T.
type jsonEvent[T any] struct {
	Type   watch.EventType `json:"type"`
	Object T               `json:"object"`
}

// next reads one event, and returns a function that decodes its object.
func (e *events) next() (_ watch.EventType, decode func(into any) error, _ error) {
	if e.dec == nil {
		if isProtobuf(e.r) {
			kind, data, err := protobufEvent(e.f.kind, e.r)
			return kind, decoderOf(data), err
		}
		e.dec = json.NewDecoder(e.r)
	}
	if e.f.kind.HoldsPolicies() { // a policy may have a megabyte, so it is split into its fields in the same pass
		var event jsonEvent[objectFields]
		err := e.dec.Decode(&event)
		return event.Type, event.Object.decode, err
	}
	var event jsonEvent[json.RawMessage]
	err := e.dec.Decode(&event)
	return event.Type, decoderOf(event.Object), err
}

func decoderOf(data []byte) func(into any) error {
	return func(into any) error { return json.Unmarshal(data, into) }
}

// Decode implements watch.Decoder.
func (e *events) Decode() (watch.EventType, runtime.Object, error) {
	kind, decode, err := e.next()
	if err != nil {
		return "", nil, err
	}
	e.f.noteContact()
	if kind == watch.Error {
		status := &metav1.Status{}
		return kind, status, decode(status)
	}
	i, err := read(e.f.kind, e.f.order, decode)
	if err != nil {
		return "", nil, err
	}
	i.object.Seen = time.Now()
	e.writes.note(i.object)
	return kind, i, nil
}

// Close ends the watch.
func (e *events) Close() { _ = e.body.Close() }

// reporter converts the error that ends a watch into its last event.
type reporter struct{}

// AsObject implements watch.Reporter.
func (reporter) AsObject(err error) runtime.Object {
	return &metav1.Status{Status: metav1.StatusFailure, Message: err.Error(), Reason: metav1.StatusReasonInternalError, Code: 500}
}

func (f *follower) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	body, err := f.open(ctx, o, true)
	if err != nil {
		return nil, err
	}
	decoder := &events{f: f, body: body, r: bufio.NewReader(body), writes: lastWrites{}}
	return watch.NewStreamWatcherWithLogger(klog.FromContext(ctx), decoder, reporter{}), nil
}
