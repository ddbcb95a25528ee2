package live

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// statusServer serves Policies that are named by their index, in pages, and stores their statuses.
type statusServer struct {
	mu      sync.Mutex
	objects []statusObject
	patches int
}

func (s *statusServer) serve(w http.ResponseWriter, r *http.Request) bool {
	if !strings.Contains(r.URL.Path, nativeGroup) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	name := path.Base(strings.TrimSuffix(r.URL.Path, "/status"))
	i, err := strconv.Atoi(name)
	switch {
	case name == string(Policies):
		from, _ := strconv.Atoi(r.URL.Query().Get("continue"))
		to := min(from+10, len(s.objects))
		next := map[bool]string{true: strconv.Itoa(to)}[to < len(s.objects)]
		_ = json.NewEncoder(w).Encode(map[string]any{"metadata": metav1.ListMeta{Continue: next}, "items": s.objects[from:to]})
	case err != nil:
		livetest.Fail(w, http.StatusNotFound, "the kind is not defined")
	case r.Method == http.MethodGet:
		_ = json.NewEncoder(w).Encode(s.objects[i])
	default:
		if s.patches++; s.patches == 1 { // a user edits the object
			s.objects[i].Metadata.ResourceVersion += "1"
		}
		var sent statusObject
		_ = json.NewDecoder(r.Body).Decode(&sent)
		if sent.Metadata.ResourceVersion != s.objects[i].Metadata.ResourceVersion {
			livetest.Fail(w, http.StatusConflict, "it was changed")
			break
		}
		s.objects[i].Status = sent.Status
		s.objects[i].Metadata.ResourceVersion += "1"
	}
	return true
}

func TestWithdrawStatuses(t *testing.T) {
	const (
		nodes, policies = 5, 25

		daemonSet = "kind: DaemonSet\nmetadata: {name: bulkhead, namespace: bulkhead-system}\n"
		elsewhere = daemonSet + "spec: {template: {spec: {nodeSelector: {pool: other}}}}\n"
	)
	for name, tt := range map[string]struct{ objects, want string }{
		"deleted":              {"", "0 Accepted=True: Active=False:Removed Enforced=False:Removed"},
		"still on other nodes": {elsewhere, "2 Accepted=True: Active=True: Enforced=True:"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var statuses statusServer
				for i := range policies {
					o := statusObject{Status: PolicyStatus{ActiveNodes: 2}}
					o.Metadata.Namespace, o.Metadata.Name, o.Metadata.ResourceVersion = "shop", strconv.Itoa(i), "1"
					for _, kind := range []string{ConditionAccepted, "Active", "Enforced"} {
						o.Status.Conditions = append(o.Status.Conditions, metav1.Condition{Type: kind, Status: metav1.ConditionTrue})
					}
					statuses.objects = append(statuses.objects, o)
				}

				var running sync.WaitGroup
				for range nodes {
					var server livetest.Server
					server.Apply(t, tt.objects+"---\nkind: Node\nmetadata: {name: node1}\n")
					server.Intercept(statuses.serve)
					r := inMemoryRemoval(t, &server)
					r.Node = "node1"
					running.Go(func() {
						if removed, err := r.Removed(t.Context()); !removed {
							t.Errorf("not removed: %v", err)
						}
						if err := r.WithdrawStatuses(t.Context()); err != nil {
							t.Error(err)
						}
					})
				}
				running.Wait()

				for _, o := range statuses.objects {
					got := strconv.Itoa(o.Status.ActiveNodes)
					for _, c := range o.Status.Conditions {
						got += fmt.Sprintf(" %s=%s:%s", c.Type, c.Status, c.Reason)
					}
					if got != tt.want {
						t.Errorf("policy %s: got %q, want %q", o.Metadata.Name, got, tt.want)
					}
				}
				if limit := policies + 2*nodes; statuses.patches > limit {
					t.Errorf("got %d writes, want at most %d", statuses.patches, limit)
				}
			})
		})
	}
}
