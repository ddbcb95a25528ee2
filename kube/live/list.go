package live

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// PodStreamer is a [Store] that receives pods while their list is read, so that the list is never in memory as a
// whole. Replace is then not called for pods.
type PodStreamer interface {
	// ReplacePods must call read, which passes each pod to put, and return its error. Pods that
	// were not passed to put count as deleted only if read succeeds.
	ReplacePods(read func(put func(*Object)) error) error
}

// streamer returns the store if it receives this kind as a stream, or nil.
func (f *follower) streamer() PodStreamer {
	if s, ok := f.store.(PodStreamer); ok && f.kind == Pods {
		return s
	}
	return nil
}

// list is a page of a list, in the form that a reflector expects.
type list struct {
	metav1.TypeMeta
	metav1.ListMeta
	Items []runtime.Object
}

// DeepCopyObject implements runtime.Object. A list is never modified.
func (l *list) DeepCopyObject() runtime.Object { return l }

// list returns a page to the reflector. A streamed list is read to its last page, and returned without items.
func (f *follower) list(ctx context.Context, o metav1.ListOptions) (_ runtime.Object, err error) {
	out := &list{}
	streamer := f.streamer()
	if streamer == nil {
		out.ListMeta, err = f.page(ctx, o, func(i *item) { out.Items = append(out.Items, i) })
		return out, err
	}
	pacer, _ := f.store.(listPacer)
	if err := spreadList(ctx, f.size, pacer); err != nil {
		return nil, err
	}
	f.size = 0
	err = streamer.ReplacePods(func(put func(*Object)) (err error) {
		out.ListMeta, err = f.allPages(ctx, o, func(i *item) {
			f.size++
			put(i.object)
		})
		return err
	})
	return out, err
}

// allPages reads a list to its end, and returns the metadata of its last page.
func (f *follower) allPages(ctx context.Context, o metav1.ListOptions, put func(*item)) (metav1.ListMeta, error) {
	for {
		meta, err := f.page(ctx, o, put)
		if err != nil || meta.Continue == "" {
			return meta, err
		}
		o.Continue = meta.Continue
		o.ResourceVersion = "" // the continue token includes the resource version
		o.ResourceVersionMatch = ""
	}
}

// page requests one page of a list and decodes it one object at a time, because the pod list of a large cluster can be
// hundreds of megabytes.
func (f *follower) page(ctx context.Context, o metav1.ListOptions, put func(*item)) (metav1.ListMeta, error) {
	body, err := f.open(ctx, o, false)
	if err != nil {
		return metav1.ListMeta{}, err
	}
	defer body.Close()
	r := bufio.NewReader(body)
	if isProtobuf(r) {
		return f.protobufList(r, put)
	}
	return jsonList(json.NewDecoder(r), func(decode func(any) error) error {
		i, err := read(f.kind, f.order, decode)
		if err == nil {
			put(i)
		}
		return err
	})
}

// itemReader is called for each item of a list, and calls decode once.
type itemReader func(decode func(into any) error) error

func jsonList(dec *json.Decoder, each itemReader) (meta metav1.ListMeta, err error) {
	if err := expect(dec, json.Delim('{')); err != nil {
		return meta, err
	}
	for dec.More() {
		field, err := dec.Token()
		if err != nil {
			return meta, err
		}
		switch field {
		case "metadata":
			err = dec.Decode(&meta)
		case "items":
			err = jsonItems(dec, each)
		default:
			var other json.RawMessage
			err = dec.Decode(&other)
		}
		if err != nil {
			return meta, err
		}
	}
	return meta, expect(dec, json.Delim('}'))
}

func jsonItems(dec *json.Decoder, each itemReader) error {
	if t, err := dec.Token(); err != nil || t == nil { // null counts as an empty list
		return err
	}
	for dec.More() {
		if err := each(dec.Decode); err != nil {
			return err
		}
	}
	return expect(dec, json.Delim(']'))
}

func expect(dec *json.Decoder, want json.Delim) error {
	t, err := dec.Token()
	if err == nil && t != want {
		err = fmt.Errorf("response of the API server: %v where %v was expected", t, want)
	}
	return err
}
