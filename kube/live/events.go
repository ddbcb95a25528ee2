package live

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"

	"github.com/bulkhead-firewall/bulkhead/internal/kuberest"
)

// component names us in Events.
const component = "bulkhead"

// Reference names an object that an Event is about.
type Reference struct {
	Kind            Kind
	Namespace, Name string
	UID             string
}

func (r Reference) object() *corev1.ObjectReference {
	p := places[r.Kind]
	return &corev1.ObjectReference{Kind: p.kind, APIVersion: (metav1.GroupVersion{Group: p.group, Version: p.versions[0]}).String(),
		Namespace: r.Namespace, Name: r.Name, UID: types.UID(r.UID)}
}

// Recorder writes Events of this node's pods. client-go folds those that are alike and bounds their rate: 25 of
// one object at once, then one in five minutes.
type Recorder struct {
	events record.EventRecorder
	all    record.EventBroadcaster
}

// Recorder works until it is closed.
func (s *Source) Recorder(node string) *Recorder {
	b := record.NewBroadcaster(record.WithContext(klog.NewContext(context.Background(), klog.New(nil))))
	b.StartRecordingToSink(&eventSink{s})
	return &Recorder{b.NewRecorder(runtime.NewScheme(), corev1.EventSource{Component: component, Host: node}), b}
}

// Close ends it; what waits is lost.
func (r *Recorder) Close() { r.all.Shutdown() }

// Warn tells of something that is wrong with an object. It does not wait.
func (r *Recorder) Warn(about Reference, reason, message string) {
	r.events.Event(about.object(), corev1.EventTypeWarning, reason, shorten(message))
}

// maxMessage is what the API server takes of an Event's message, in bytes.
const maxMessage = 1024

func shorten(message string) string {
	if len(message) > maxMessage {
		return message[:maxMessage-3] + "..."
	}
	return message
}

// eventSink is client-go's way to the API server.
type eventSink struct{ *Source }

func (s *eventSink) send(r kuberest.Request) (*corev1.Event, error) {
	out := &corev1.Event{}
	if err := s.wrote("events", "create and patch", s.client.Do(context.Background(), r, out)); err != nil {
		return nil, err
	}
	return out, nil
}

// Create is called by client-go.
func (s *eventSink) Create(e *corev1.Event) (*corev1.Event, error) {
	return s.send(kuberest.Request{Method: http.MethodPost, Path: eventsOf(e), Body: e})
}

// Update is called by client-go.
func (s *eventSink) Update(e *corev1.Event) (*corev1.Event, error) {
	return s.send(kuberest.Request{Method: http.MethodPut, Path: eventsOf(e) + "/" + e.Name, Body: e})
}

// Patch is called by client-go.
func (s *eventSink) Patch(e *corev1.Event, patch []byte) (*corev1.Event, error) {
	return s.send(kuberest.Request{Patch: types.StrategicMergePatchType, Path: eventsOf(e) + "/" + e.Name, Body: json.RawMessage(patch)})
}

func eventsOf(e *corev1.Event) string { return "/api/v1/namespaces/" + e.Namespace + "/events" }

// WarnOnce tells of what every node finds wrong with an object: the Event has one name, so the API server takes
// that of the first node alone.
func (s *Source) WarnOnce(about Reference, reason, message string) error {
	ref := about.object()
	space := ref.Namespace
	if space == "" {
		space = metav1.NamespaceDefault
	}
	sum := fnv.New64a()
	fmt.Fprint(sum, ref.UID, reason, message)
	now := metav1.Now()
	e := &corev1.Event{
		TypeMeta:       metav1.TypeMeta{APIVersion: "v1", Kind: "Event"},
		ObjectMeta:     metav1.ObjectMeta{Namespace: space, Name: fmt.Sprintf("%s.%x", ref.Name, sum.Sum64())},
		InvolvedObject: *ref, Type: corev1.EventTypeWarning, Reason: reason, Message: shorten(message),
		FirstTimestamp: now, LastTimestamp: now, Count: 1, Source: corev1.EventSource{Component: component}, ReportingController: component,
	}
	_, err := (&eventSink{s}).Create(e)
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}
