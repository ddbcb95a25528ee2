package livetest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"k8s.io/apimachinery/pkg/types"
)

// objectPath splits a path into its group and version, namespace, resource and name.
var objectPath = regexp.MustCompile(`^(/api/v1|/apis/[^/]+/[^/]+)(?:/namespaces/([^/]+))?(/namespaces|/leases|/servicegraphs|/addressgroups|/\w*policies)(?:/([^/]+))?$`)

// serveStored implements get, list, create, update, merge patch, apply and delete, with the conflicts and dry runs of a
// real server. Writes to other kinds and to subresources are only recorded.
func (s *Server) serveStored(w http.ResponseWriter, r *http.Request) {
	m := objectPath.FindStringSubmatch(r.URL.Path)
	collection, namespace, name := m[1]+m[3], m[2], m[4]
	body, _ := io.ReadAll(r.Body)
	var sent, stored struct {
		Metadata struct{ Name, ResourceVersion string }
		DryRun   []string
	}
	_ = json.Unmarshal(body, &sent)
	key, dryRun := namespace+"/"+cmp.Or(name, sent.Metadata.Name), r.URL.Query().Has("dryRun") || len(sent.DryRun) > 0

	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.objects[collection][key]
	_ = json.Unmarshal(old, &stored)
	patchType := types.PatchType(r.Header.Get("Content-Type"))
	w.Header().Set("Content-Type", "application/json")
	switch {
	case s.refused[collection] != 0:
		fail(w, s.refused[collection], "refused by the test")
	case r.Method == http.MethodGet && name == "":
		s.listLocked(w, collection, namespace)
	case old == nil && r.Method != http.MethodPost && patchType != types.ApplyPatchType:
		fail(w, http.StatusNotFound, key+": Not Found")
	case r.Method == http.MethodGet, r.Method == http.MethodDelete && dryRun:
		_, _ = w.Write(old)
	case r.Method == http.MethodDelete:
		s.removeLocked(collection, key, s.versionedLocked(old))
	case old != nil && (r.Method == http.MethodPost || r.Method == http.MethodPut && sent.Metadata != stored.Metadata):
		fail(w, http.StatusConflict, key+" was changed")
	default:
		if patchType == types.MergePatchType {
			body, _ = jsonpatch.MergePatch(old, body)
		}
		if body = s.versionedLocked(withDefaults(body)); !dryRun {
			s.storeLocked(collection, key, body)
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

func (s *Server) storeLocked(collection, key string, o json.RawMessage) {
	kind := "ADDED"
	if s.objects[collection][key] != nil {
		kind = "MODIFIED"
	}
	if s.objects[collection] == nil {
		s.objects[collection] = map[string]json.RawMessage{}
	}
	s.objects[collection][key] = o
	s.tell(kind, collection, o)
}

func (s *Server) removeLocked(collection, key string, o json.RawMessage) {
	delete(s.objects[collection], key)
	s.tell("DELETED", collection, o)
}

// listLocked writes the objects of a namespace, or all if that is empty.
func (s *Server) listLocked(w http.ResponseWriter, collection, namespace string) {
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"kind":"List","metadata":{"resourceVersion":"%d"},"items":[`, s.version)
	comma := ""
	for _, key := range slices.Sorted(maps.Keys(s.objects[collection])) {
		if namespace == "" || strings.HasPrefix(key, namespace+"/") {
			fmt.Fprintf(w, "%s%s", comma, s.objects[collection][key])
			comma = ","
		}
	}
	fmt.Fprint(w, "]}")
}
