package livetest

import (
	"bufio"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const protobufMagic = "k8s\x00"

func (s *Server) sendsProtobuf(r *http.Request) bool {
	return s.Protobuf && strings.Contains(r.Header.Get("Accept"), runtime.ContentTypeProtobuf)
}

// list serves a collection in one page. It supports a field selector for either the name or the node.
func (s *Server) list(w http.ResponseWriter, r *http.Request, at target) {
	s.lock()
	objects := maps.Clone(s.objects[at.collection])
	meta := metav1.ListMeta{ResourceVersion: strconv.Itoa(s.version)}
	s.mu.Unlock()
	selector := r.URL.Query().Get("fieldSelector")
	var items []object
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		o := objects[key]
		selected := selector == "" || selector == "spec.nodeName="+o.node || selector == "metadata.name="+path.Base(key)
		if selected && at.contains(key) {
			items = append(items, o)
		}
	}
	out := bufio.NewWriterSize(w, 1<<16)
	if s.sendsProtobuf(r) {
		writeProtobufList(out, meta, items)
	} else {
		writeJSONList(out, meta, items)
	}
	_ = out.Flush()
}

func writeJSONList(out *bufio.Writer, meta metav1.ListMeta, items []object) {
	fmt.Fprintf(out, `{"kind":"List","metadata":{"resourceVersion":%q},"items":[`, meta.ResourceVersion)
	for i, o := range items {
		if i > 0 {
			out.WriteString(",")
		}
		out.Write(o.json())
	}
	out.WriteString("]}")
}

// writeProtobufList writes the envelope, whose field 2 is the list: its metadata as field 1, and each item as field 2.
func writeProtobufList(out *bufio.Writer, meta metav1.ListMeta, items []object) {
	header := func(field protowire.Number, size int) []byte {
		return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.BytesType), uint64(size))
	}
	first := append(header(1, meta.Size()), marshal(&meta)...)
	total := len(first)
	for _, o := range items {
		total += protowire.SizeTag(2) + protowire.SizeBytes(o.build().Size())
	}
	out.Write(slices.Concat([]byte(protobufMagic), header(2, total), first))
	for _, o := range items {
		data := marshal(o.build())
		out.Write(header(2, len(data)))
		out.Write(data)
	}
}

// marshal encodes a generated protobuf type, which cannot fail.
func marshal(m interface{ Marshal() ([]byte, error) }) []byte {
	data, _ := m.Marshal()
	return data
}
