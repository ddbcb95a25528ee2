package live

import (
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"strconv"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"
)

// minWatchSeconds is the shortest timeout of a watch. Each gets up to twice as long, so that nodes do not reconnect together.
const minWatchSeconds = 600

func get(ctx context.Context, client *rest.RESTClient, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, writeWait)
	defer cancel()
	raw, err := client.Get().AbsPath(path).SetHeader("Accept", runtime.ContentTypeJSON).Do(ctx).Raw()
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, into)
}

func patch(ctx context.Context, client *rest.RESTClient, path string, body any) error {
	ctx, cancel := context.WithTimeout(ctx, writeWait)
	defer cancel()
	return client.Patch(types.MergePatchType).AbsPath(path).SetHeader("Accept", runtime.ContentTypeJSON).Body([]byte(marshal(body))).Do(ctx).Error()
}

// WatchObject calls handle with an object as soon as it exists, and after each change. It returns the first error of
// handle or of the watch, or io.EOF when the server ends the watch. A role limited to that object's name is sufficient.
func WatchObject[T any](ctx context.Context, client rest.Interface, collection, name string, handle func(*T) error) error {
	body, err := client.Get().AbsPath(collection).SetHeader("Accept", runtime.ContentTypeJSON).
		Param("watch", "true").Param("resourceVersion", "0").Param("fieldSelector", "metadata.name="+name).
		Param("timeoutSeconds", strconv.Itoa(minWatchSeconds+rand.N(minWatchSeconds))).Stream(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	for dec := json.NewDecoder(body); ; {
		var event struct {
			Type   watch.EventType
			Object T
		}
		if err := dec.Decode(&event); err != nil {
			return err
		}
		switch event.Type {
		case watch.Error:
			return io.EOF
		case watch.Added, watch.Modified:
			if err := handle(&event.Object); err != nil {
				return err
			}
		}
	}
}
