package live

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/bulkhead-firewall/bulkhead/internal/testkit/wait"
	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// Calico defines only the v1alpha1 kinds of the group.
func TestOnlyAdminNetworkPolicyDefined(t *testing.T) {
	server := &livetest.Server{}
	server.Refuse("ClusterNetworkPolicy", http.StatusNotFound)
	s, store := follow(t, server)
	wait.Until(t, "all kinds are read", synced(s))
	if st := s.Status(); !st.Reached || len(st.Missing) > 0 {
		t.Errorf("status: %+v", st)
	}
	server.Apply(t, "apiVersion: policy.networking.k8s.io/v1alpha2\nkind: ClusterNetworkPolicy\nmetadata: {name: later}")
	server.Refuse("ClusterNetworkPolicy", 0)
	wait.Equal(t, "a kind that is defined later", "clusternetworkpolicies later", store.keys)
}

func TestUnsupportedVersion(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"versions":[{"version":"v9"}],"resources":[{"name":"clusternetworkpolicies"}]}`)
	}))
	defer server.Close()
	s, err := New(Config{Kubeconfig: livetest.Kubeconfig(t, server.URL)}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range s.followers {
		_, err := f.version(t.Context())
		_ = f.noteResult(err)
	}
	if st := s.Status(); !st.Reached || len(st.Missing) != 1 || !strings.Contains(st.Missing[0], `not enforced: the server has versions ["v9"]`) {
		t.Errorf("status: %+v", st)
	}
}

// A kind must not count as absent, and so go unenforced, because discovery lists no resources at all.
func TestEmptyDiscovery(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"versions":[{"version":"v1alpha2"}]}`)
	}))
	defer server.Close()
	s, err := New(Config{Kubeconfig: livetest.Kubeconfig(t, server.URL)}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	got := map[Kind]string{}
	for _, f := range s.followers {
		if f.resource.group == policyGroup {
			if version, err := f.version(t.Context()); !apierrors.IsNotFound(err) {
				got[f.kind] = version
			}
		}
	}
	if want := map[Kind]string{ClusterNetworkPolicies: "v1alpha2"}; !maps.Equal(got, want) {
		t.Errorf("versions %v, want %v", got, want)
	}
}
