package livetest

import (
	"encoding/json"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Message is an object of a built-in kind, such as a *corev1.Pod.
type Message interface {
	metav1.Object
	Marshal() ([]byte, error)
	Size() int
}

// object is a stored object.
type object struct {
	raw   json.RawMessage
	build func() Message // instead of raw
	node  string         // of a pod
}

func parseObject(raw json.RawMessage) object {
	var pod struct{ Spec struct{ NodeName string } }
	_ = json.Unmarshal(raw, &pod)
	return object{raw: raw, node: pod.Spec.NodeName}
}

func (o object) json() []byte {
	if o.build == nil {
		return o.raw
	}
	data, _ := json.Marshal(o.build())
	return data
}

// Put creates or replaces an object of a kind. The server calls build whenever it sends the object, because the pods
// of a large cluster would take hundreds of megabytes. Each call must return a new, equal value.
func (s *Server) Put(kind string, build func() Message) { s.change(kind, build, s.storeLocked) }

// Remove undoes [Server.Put].
func (s *Server) Remove(kind string, build func() Message) { s.change(kind, build, s.removeLocked) }

func (s *Server) change(kind string, build func() Message, do func(collection, key string, o object)) {
	s.lock()
	defer s.mu.Unlock()
	s.version++
	version := strconv.Itoa(s.version)
	m := build()
	o := object{build: func() Message {
		m := build()
		m.SetResourceVersion(version)
		return m
	}}
	if pod, ok := m.(*corev1.Pod); ok {
		o.node = pod.Spec.NodeName
	}
	do(collections[kind], m.GetNamespace()+"/"+m.GetName(), o)
}
