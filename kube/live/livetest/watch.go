package livetest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"sort"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

type event struct {
	kind            watch.EventType // watch.Error: the watch has expired
	version         int
	collection, key string
	object
}

var expired = metav1.Status{
	TypeMeta: metav1.TypeMeta{Kind: "Status"},
	Status:   metav1.StatusFailure,
	Reason:   metav1.StatusReasonExpired,
	Code:     http.StatusGone,
	Message:  "too old",
}

func (s *Server) notifyLocked(kind watch.EventType, collection, key string, o object) {
	s.events = append(s.events, event{kind, s.version, collection, key, o})
	close(s.more)
	s.more = make(chan struct{})
}

// Forget drops the history of events, as a real server does after some minutes. Clients that watch from an older
// version must list again.
func (s *Server) Forget() {
	s.lock()
	defer s.mu.Unlock()
	s.events = nil
	s.oldest = s.version + 1
}

// Expire ends the watches of a kind with 410 Gone, so that clients list it again.
func (s *Server) Expire(kind string) {
	s.lock()
	defer s.mu.Unlock()
	s.version++
	s.notifyLocked(watch.Error, collections[kind], "", object{})
}

// watch serves the events of a collection. It ignores selectors.
func (s *Server) watch(w http.ResponseWriter, r *http.Request, at target) {
	from, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	protobuf := s.sendsProtobuf(r)
	for {
		s.lock()
		events := s.events
		oldest := s.oldest
		more := s.more
		s.mu.Unlock()
		if from+1 < oldest {
			_, _ = w.Write(event{kind: watch.Error}.encode(protobuf))
			return
		}
		firstNew := sort.Search(len(events), func(i int) bool { return events[i].version > from })
		for _, e := range events[firstNew:] {
			from = e.version
			if e.collection == at.collection && (e.kind == watch.Error || at.contains(e.key)) {
				_, _ = w.Write(e.encode(protobuf))
			}
		}
		w.(http.Flusher).Flush()
		select {
		case <-more:
		case <-r.Context().Done():
			return
		case <-s.ended:
			return
		}
	}
}

func (e event) encode(protobuf bool) []byte {
	var data []byte
	switch {
	case e.kind == watch.Error && protobuf:
		data = marshal(&expired)
	case e.kind == watch.Error:
		data, _ = json.Marshal(expired)
	case protobuf:
		data = marshal(e.build())
	default:
		data = e.json()
	}
	if !protobuf {
		return fmt.Appendf(nil, `{"type":%q,"object":%s}`+"\n", e.kind, data)
	}
	envelope := append([]byte(protobufMagic), marshal(&runtime.Unknown{Raw: data})...)
	data = marshal(&metav1.WatchEvent{Type: string(e.kind), Object: runtime.RawExtension{Raw: envelope}})
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...)
}
