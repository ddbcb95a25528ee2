package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"time"

	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// object is the arguments of [livetest.Server.Put].
type object struct {
	kind  string
	build func() livetest.Message
}

// apiServer is a server without custom kinds that counts the completed lists of all pods.
type apiServer struct {
	livetest.Server
	url      string
	podLists atomic.Int32

	otherLeader atomic.Bool // another daemon holds the Lease
}

func newAPIServer() *apiServer {
	s := &apiServer{Server: livetest.Server{Protobuf: true}}
	for _, kind := range []string{"Policy", "GlobalPolicy", "AddressGroup", "ServiceGraph", "ClusterNetworkPolicy", "AdminNetworkPolicy", "BaselineAdminNetworkPolicy"} {
		s.Refuse(kind, http.StatusNotFound)
	}
	s.url = httptest.NewServer(s).URL
	return s
}

func (s *apiServer) put(o object)    { s.Put(o.kind, o.build) }
func (s *apiServer) delete(o object) { s.Remove(o.kind, o.build) }

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.otherLeader.Load() && strings.Contains(r.URL.Path, "/leases/") {
		fmt.Fprintf(w, `{"metadata": {"resourceVersion": "%d"}, "spec": {"holderIdentity": "other"}}`, time.Now().UnixNano())
		return
	}
	s.Server.ServeHTTP(w, r)
	if q := r.URL.Query(); r.URL.Path == "/api/v1/pods" && !q.Has("watch") && !q.Has("fieldSelector") {
		s.podLists.Add(1)
	}
}
