package restclient

import (
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/url"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

const (
	// pageSize limits the objects in one response, and so the memory of a list.
	pageSize = "50"
	// minWatchSeconds is the shortest timeout of a watch. Each gets up to twice as long, so that nodes do not reconnect
	// together.
	minWatchSeconds = 600
)

// List calls visit with each object of a collection, which it reads in pages.
func List[T any](ctx context.Context, c *Client, collection string, visit func(T)) error {
	next := ""
	for {
		var page struct {
			Metadata metav1.ListMeta
			Items    []T
		}
		query := url.Values{"limit": {pageSize}, "continue": {next}}
		if err := c.Do(ctx, Request{Path: collection, Query: query}, &page); err != nil {
			return err
		}
		for _, item := range page.Items {
			visit(item)
		}
		next = page.Metadata.Continue
		if next == "" {
			return nil
		}
	}
}

// Watch returns the stream of events about one object since a resource version. A role limited to the name of that
// object is sufficient.
func (c *Client) Watch(ctx context.Context, collection, name, version string) (io.ReadCloser, error) {
	return c.Stream(ctx, Request{Path: collection, Query: url.Values{
		"watch": {"true"}, "resourceVersion": {version}, "fieldSelector": {"metadata.name=" + name},
		"timeoutSeconds": {strconv.Itoa(minWatchSeconds + rand.N(minWatchSeconds))},
	}})
}

// Events calls handle with each event of a watch, and closes the stream. It returns the first error of handle or of the
// stream, or io.EOF when the server ends the watch.
func Events[T any](stream io.ReadCloser, handle func(object *T, deleted bool) error) error {
	defer stream.Close()
	dec := json.NewDecoder(stream)
	for {
		var event struct {
			Type   watch.EventType
			Object T
		}
		if err := dec.Decode(&event); err != nil {
			return err
		}
		if event.Type == watch.Error {
			return io.EOF
		}
		if err := handle(&event.Object, event.Type == watch.Deleted); err != nil {
			return err
		}
	}
}

// WatchObject calls handle with an object as soon as it exists, and after each change. It ends like [Events].
func WatchObject[T any](ctx context.Context, c *Client, collection, name string, handle func(*T) error) error {
	stream, err := c.Watch(ctx, collection, name, "0")
	if err != nil {
		return err
	}
	return Events(stream, func(object *T, deleted bool) error {
		if deleted {
			return nil
		}
		return handle(object)
	})
}
