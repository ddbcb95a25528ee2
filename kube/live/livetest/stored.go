package livetest

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// storedPath matches the kinds that the daemons own. The server stores these objects instead of recording the requests.
var storedPath = regexp.MustCompile(`^(/apis/[^/]+/[^/]+)(?:/namespaces/([^/]+))?(/leases|/servicegraphs)(?:/([^/]+))?$`)

// serveStored implements get, list, create, update, apply and delete, with the conflicts of a real server.
func (s *Server) serveStored(w http.ResponseWriter, r *http.Request) {
	m := storedPath.FindStringSubmatch(r.URL.Path)
	collection, namespace, name := m[1]+m[3], m[2], m[4]
	var body map[string]any
	_ = json.NewDecoder(r.Body).Decode(&body)
	meta, _ := body["metadata"].(map[string]any)
	inBody, _ := meta["name"].(string)
	key := namespace + "/" + cmp.Or(name, inBody)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[collection] == nil {
		s.objects[collection] = map[string]json.RawMessage{}
	}
	objects := s.objects[collection]
	var stored struct {
		Metadata struct{ ResourceVersion string }
	}
	exists := json.Unmarshal(objects[key], &stored) == nil
	w.Header().Set("Content-Type", "application/json")
	switch {
	case s.refused[collection] != 0:
		fail(w, s.refused[collection], "refused by the test")
	case r.Method == http.MethodGet && name == "":
		var items []json.RawMessage
		for _, k := range slices.Sorted(maps.Keys(objects)) {
			if namespace == "" || strings.HasPrefix(k, key) {
				items = append(items, objects[k])
			}
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"items": items})
	case r.Method != http.MethodPost && r.Method != http.MethodPatch && !exists:
		fail(w, http.StatusNotFound, key+" not found")
	case r.Method == http.MethodGet:
		_, _ = w.Write(objects[key])
	case r.Method == http.MethodDelete:
		delete(objects, key)
	case exists && (r.Method == http.MethodPost || r.Method == http.MethodPut && meta["resourceVersion"] != stored.Metadata.ResourceVersion):
		fail(w, http.StatusConflict, key+" was changed")
	default:
		s.version++
		meta["resourceVersion"] = strconv.Itoa(s.version)
		objects[key], _ = json.Marshal(body)
		_, _ = w.Write(objects[key])
	}
}
