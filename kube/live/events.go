package live

import (
	"cmp"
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

	"github.com/bulkhead-firewall/bulkhead/internal/restclient"
)

// component is the source of Bulkhead's Events.
const component = "bulkhead"

// Reference names an object that an Event is about.
type Reference struct {
	Kind            Kind
	Namespace, Name string
	UID             string
}

func (r Reference) object() *corev1.ObjectReference {
	resource := resources[r.Kind]
	version := metav1.GroupVersion{Group: resource.group, Version: resource.versions[0]}
	return &corev1.ObjectReference{
		Kind:       resource.kind,
		APIVersion: version.String(),
		Namespace:  r.Namespace,
		Name:       r.Name,
		UID:        types.UID(r.UID),
	}
}

// Recorder writes Events about the pods of this node. client-go aggregates similar ones and limits their rate for each
// object: a burst of 25, then one every five minutes.
type Recorder struct {
	events      record.EventRecorder
	broadcaster record.EventBroadcaster
}

// Recorder starts a Recorder, which runs until it is closed.
func (s *Source) Recorder(node string) *Recorder {
	withoutLog := klog.NewContext(context.Background(), klog.New(nil))
	broadcaster := record.NewBroadcaster(record.WithContext(withoutLog))
	broadcaster.StartRecordingToSink(&eventSink{s})
	events := broadcaster.NewRecorder(runtime.NewScheme(), corev1.EventSource{Component: component, Host: node})
	return &Recorder{events: events, broadcaster: broadcaster}
}

// Close stops the Recorder. Queued Events are lost.
func (r *Recorder) Close() { r.broadcaster.Shutdown() }

// Warn queues a warning about an object. It does not block.
func (r *Recorder) Warn(about Reference, reason, message string) {
	r.events.Event(about.object(), corev1.EventTypeWarning, reason, shorten(message))
}

// maxMessage is the API server's limit for the message of an Event, in bytes.
const maxMessage = 1024

func shorten(message string) string {
	if len(message) > maxMessage {
		return message[:maxMessage-3] + "..."
	}
	return message
}

// eventSink implements record.EventSink.
type eventSink struct{ *Source }

func (s *eventSink) send(r restclient.Request) (*corev1.Event, error) {
	out := &corev1.Event{}
	err := s.client.Do(context.Background(), r, out)
	err = s.noteWrite("events", "create and patch", err)
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Create implements record.EventSink.
func (s *eventSink) Create(e *corev1.Event) (*corev1.Event, error) {
	return s.send(restclient.Request{Method: http.MethodPost, Path: eventsOf(e), Body: e})
}

// Update implements record.EventSink.
func (s *eventSink) Update(e *corev1.Event) (*corev1.Event, error) {
	return s.send(restclient.Request{Method: http.MethodPut, Path: eventsOf(e) + "/" + e.Name, Body: e})
}

// Patch implements record.EventSink.
func (s *eventSink) Patch(e *corev1.Event, patch []byte) (*corev1.Event, error) {
	path := eventsOf(e) + "/" + e.Name
	return s.send(restclient.Request{Patch: types.StrategicMergePatchType, Path: path, Body: json.RawMessage(patch)})
}

func eventsOf(e *corev1.Event) string { return "/api/v1/namespaces/" + e.Namespace + "/events" }

// WarnOnce writes a warning that all nodes may try to write. The Event's name is derived from its
// content, so the API server keeps only the first.
func (s *Source) WarnOnce(about Reference, reason, message string) error {
	ref := about.object()
	namespace := cmp.Or(ref.Namespace, metav1.NamespaceDefault)
	sum := fnv.New64a()
	fmt.Fprint(sum, ref.UID, reason, message)
	now := metav1.Now()
	e := &corev1.Event{
		TypeMeta:            metav1.TypeMeta{APIVersion: "v1", Kind: "Event"},
		ObjectMeta:          metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprintf("%s.%x", ref.Name, sum.Sum64())},
		InvolvedObject:      *ref,
		Type:                corev1.EventTypeWarning,
		Reason:              reason,
		Message:             shorten(message),
		FirstTimestamp:      now,
		LastTimestamp:       now,
		Count:               1,
		Source:              corev1.EventSource{Component: component},
		ReportingController: component,
	}
	_, err := (&eventSink{s}).Create(e)
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}
