package live

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/kube/live/livetest"
)

// streamed records the pods that it receives.
type streamed struct {
	known
	names []string
}

func (s *streamed) ReplacePods(read func(put func(*Object)) error) error {
	return read(func(o *Object) { s.names = append(s.names, o.Name) })
}

func TestStreamedPages(t *testing.T) {
	const page = `{"metadata": {"resourceVersion": "7", "continue": %q}, "items": [{"metadata": {"name": %q}}`
	for last, complete := range map[string]bool{"]}": true, "": false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.RawQuery {
			case "limit=1&resourceVersion=0":
				fmt.Fprintf(w, page+"]}", "next", "a")
			case "continue=next&limit=1": // the API server rejects a version next to the token
				fmt.Fprintf(w, page+last, "", "b")
			default:
				http.Error(w, r.URL.RawQuery, http.StatusBadRequest)
			}
		}))
		defer server.Close()
		store := &streamed{}
		s, err := New(Config{Kubeconfig: livetest.Kubeconfig(t, server.URL)}, store, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.followers[slices.Index(Kinds(), Pods)].list(t.Context(), metav1.ListOptions{ResourceVersion: "0", Limit: 1})
		if !slices.Equal(store.names, []string{"a", "b"}) || (err == nil) != complete {
			t.Fatalf("complete %v: pods %v, error %v", complete, store.names, err)
		}
		if l := got.(*list); complete && (l.ResourceVersion != "7" || l.Continue != "" || len(l.Items) > 0) {
			t.Errorf("the reflector gets %+v", l)
		}
	}
}

type pacedCluster struct {
	pods, nodes int
	podStarts   bool
}

func (c pacedCluster) NodeCount() int  { return c.nodes }
func (c pacedCluster) AwaitsPod() bool { return c.podStarts }

func TestRepeatedListsAreSpread(t *testing.T) {
	for c, period := range map[pacedCluster]time.Duration{
		{nodes: 1000}:                                0,
		{pods: 5000}:                                 time.Second,
		{pods: 200_000, nodes: 100}:                  retrySpread,
		{pods: 30_000, nodes: 1000}:                  time.Minute,
		{pods: 150_000, nodes: 5000}:                 maxSpread,
		{pods: 30_000, nodes: 1000, podStarts: true}: 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			var waits []time.Duration
			for range 250 {
				begin := time.Now()
				if err := spreadList(t.Context(), c.pods, c); err != nil {
					t.Fatal(err)
				}
				waits = append(waits, time.Since(begin))
			}
			if first, last := slices.Min(waits), slices.Max(waits); first > period/10 || last < period*9/10 || last > period {
				t.Errorf("%+v: waits from %v to %v, want 0 to %v", c, first, last, period)
			}
		})
	}
}
