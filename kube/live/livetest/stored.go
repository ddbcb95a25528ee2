package livetest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
)

// storedKinds matches the collections whose writes are stored. Writes to others and to subresources are only recorded.
var storedKinds = regexp.MustCompile(`/(namespaces|configmaps|leases|servicegraphs|addressgroups|\w*policies)$`)

// serveStored implements get, create, update, merge patch, apply and delete, with the conflicts and dry runs of a real
// server.
func (s *Server) serveStored(w http.ResponseWriter, r *http.Request, at target) {
	body, _ := io.ReadAll(r.Body)
	var sent, stored struct {
		Metadata struct{ Name, ResourceVersion string }
		DryRun   []string
	}
	_ = json.Unmarshal(body, &sent)
	key := at.namespace + "/" + cmp.Or(at.name, sent.Metadata.Name)
	dryRun := r.URL.Query().Has("dryRun") || len(sent.DryRun) > 0

	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.objects[at.collection][key].json()
	_ = json.Unmarshal(old, &stored)
	patchType := types.PatchType(r.Header.Get("Content-Type"))
	mayCreate := r.Method == http.MethodPost || patchType == types.ApplyPatchType
	staleUpdate := r.Method == http.MethodPut && sent.Metadata != stored.Metadata
	switch {
	case old == nil && !mayCreate:
		Fail(w, http.StatusNotFound, key+": Not Found")
	case r.Method == http.MethodGet, r.Method == http.MethodDelete && dryRun:
		_, _ = w.Write(old)
	case r.Method == http.MethodDelete:
		s.removeLocked(at.collection, key, parseObject(s.versionedLocked(old)))
	case old != nil && (r.Method == http.MethodPost || staleUpdate):
		Fail(w, http.StatusConflict, key+" was changed")
	default:
		if patchType == types.MergePatchType {
			body, _ = jsonpatch.MergePatch(old, body)
		}
		body = s.versionedLocked(withDefaults(body))
		if !dryRun {
			s.storeLocked(at.collection, key, parseObject(body))
		}
		_, _ = w.Write(body)
	}
}

// versionedLocked returns an object with the next resource version.
func (s *Server) versionedLocked(o []byte) []byte {
	s.version++
	out, _ := jsonpatch.MergePatch(o, fmt.Appendf(nil, `{"metadata":{"resourceVersion":"%d"}}`, s.version))
	return out
}

// withDefaults fills in the policyTypes of a NetworkPolicy, as a real server does.
func withDefaults(o []byte) []byte {
	var p struct {
		Kind string
		Spec struct{ PolicyTypes, Egress []any }
	}
	if json.Unmarshal(o, &p) != nil || p.Kind != "NetworkPolicy" || len(p.Spec.PolicyTypes) > 0 {
		return o
	}
	list := `"Ingress"`
	if len(p.Spec.Egress) > 0 {
		list += `,"Egress"`
	}
	out, _ := jsonpatch.MergePatch(o, []byte(`{"spec":{"policyTypes":[`+list+`]}}`))
	return out
}

func (s *Server) storeLocked(collection, key string, o object) {
	kind := watch.Added
	if _, exists := s.objects[collection][key]; exists {
		kind = watch.Modified
	}
	if s.objects[collection] == nil {
		s.objects[collection] = map[string]object{}
	}
	s.objects[collection][key] = o
	s.notifyLocked(kind, collection, key, o)
}

func (s *Server) removeLocked(collection, key string, o object) {
	delete(s.objects[collection], key)
	s.notifyLocked(watch.Deleted, collection, key, o)
}
