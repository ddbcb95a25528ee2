package main

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

const protobufMagic = "k8s\x00"

// message is an object of a built-in kind.
type message interface {
	metav1.Object
	Marshal() ([]byte, error)
	Size() int
}

// object builds its message on demand, because the pods of a large cluster have hundreds of megabytes.
type object struct {
	resource string // "pods"
	build    func() message
	node     string // of a pod
}

type event struct {
	object
	kind watch.EventType
}

// apiServer lists and watches built-in kinds, as protobuf if the client accepts it. It defines no custom kinds.
// Unlike package livetest, it keeps no encoded objects.
type apiServer struct {
	url string

	mu      sync.Mutex
	objects map[string]map[string]object // by resource and namespace/name
	events  []event                      // the version of an event is its index plus one
	changed chan struct{}                // closed and replaced with each event
	lists   map[string]int               // completed lists, by resource
}

func newAPIServer() *apiServer {
	s := &apiServer{objects: map[string]map[string]object{}, changed: make(chan struct{}), lists: map[string]int{}}
	s.url = httptest.NewServer(s).URL
	return s
}

func (s *apiServer) put(o object)    { s.record(event{o, watch.Added}) }
func (s *apiServer) delete(o object) { s.record(event{o, watch.Deleted}) }

// expire ends the watches of a resource with 410 Gone, so that clients list it again.
func (s *apiServer) expire(resource string) {
	s.record(event{object{resource: resource}, watch.Error})
}

func (s *apiServer) record(e event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[e.resource] == nil {
		s.objects[e.resource] = map[string]object{}
	}
	if e.kind != watch.Error {
		m := e.build()
		key := m.GetNamespace() + "/" + m.GetName()
		if s.objects[e.resource][key] = e.object; e.kind == watch.Deleted {
			delete(s.objects[e.resource], key)
		}
	}
	s.events = append(s.events, e)
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *apiServer) listed(resource string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lists[resource]
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resource, protobuf := path.Base(r.URL.Path), strings.Contains(r.Header.Get("Accept"), runtime.ContentTypeProtobuf)
	w.Header().Set("Content-Type", runtime.ContentTypeJSON)
	switch {
	case path.Dir(r.URL.Path) == "/apis" || strings.HasPrefix(r.URL.Path, "/apis/bulkhead.dev/"): // discovery, custom kinds
		http.NotFound(w, r)
	case r.Method != http.MethodGet:
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	case r.URL.Query().Has("watch"):
		s.watch(w, r, resource, protobuf)
	default:
		s.list(w, resource, r.URL.Query().Get("fieldSelector"), protobuf)
	}
}

func (s *apiServer) list(w io.Writer, resource, selector string, protobuf bool) {
	s.mu.Lock()
	objects, meta := maps.Clone(s.objects[resource]), metav1.ListMeta{ResourceVersion: strconv.Itoa(len(s.events))}
	s.mu.Unlock()
	var items []object
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if o := objects[key]; selector == "" || selector == "spec.nodeName="+o.node || selector == "metadata.name="+path.Base(key) {
			items = append(items, o)
		}
	}
	out := bufio.NewWriterSize(w, 1<<16)
	if protobuf {
		writeProtobufList(out, meta, items)
	} else {
		writeJSONList(out, meta, items)
	}
	if out.Flush() == nil && selector == "" {
		s.mu.Lock()
		s.lists[resource]++
		s.mu.Unlock()
	}
}

func writeJSONList(out *bufio.Writer, meta metav1.ListMeta, items []object) {
	fmt.Fprintf(out, `{"metadata":%s,"items":[`, must(json.Marshal(meta)))
	for i, o := range items {
		if i > 0 {
			out.WriteString(",")
		}
		out.Write(must(json.Marshal(o.build())))
	}
	out.WriteString("]}")
}

// writeProtobufList writes the envelope, whose field 2 is the list: its metadata as field 1, and each item as field 2.
func writeProtobufList(out *bufio.Writer, meta metav1.ListMeta, items []object) {
	header := func(field protowire.Number, size int) []byte {
		return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.BytesType), uint64(size))
	}
	first := append(header(1, meta.Size()), must(meta.Marshal())...)
	total := len(first)
	for _, o := range items {
		total += protowire.SizeTag(2) + protowire.SizeBytes(o.build().Size())
	}
	out.Write(slices.Concat([]byte(protobufMagic), header(2, total), first))
	for _, o := range items {
		data := must(o.build().Marshal())
		out.Write(header(2, len(data)))
		out.Write(data)
	}
}

func (s *apiServer) watch(w http.ResponseWriter, r *http.Request, resource string, protobuf bool) {
	version, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	for {
		s.mu.Lock()
		events, changed := s.events[version:], s.changed
		s.mu.Unlock()
		for _, e := range events {
			if version++; e.resource == resource {
				_, _ = w.Write(e.encode(version, protobuf))
			}
		}
		w.(http.Flusher).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

func (e event) encode(version int, protobuf bool) []byte {
	var o interface{ Marshal() ([]byte, error) } = &metav1.Status{Status: metav1.StatusFailure, Reason: metav1.StatusReasonExpired, Code: http.StatusGone}
	if e.kind != watch.Error {
		m := e.build()
		m.SetResourceVersion(strconv.Itoa(version))
		o = m
	}
	if !protobuf {
		return must(json.Marshal(map[string]any{"type": e.kind, "object": o}))
	}
	envelope := append([]byte(protobufMagic), must((&runtime.Unknown{Raw: must(o.Marshal())}).Marshal())...)
	data := must((&metav1.WatchEvent{Type: string(e.kind), Object: runtime.RawExtension{Raw: envelope}}).Marshal())
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...)
}
