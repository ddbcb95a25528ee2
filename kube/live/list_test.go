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

	_ "github.com/bulkhead-firewall/bulkhead/internal/testkit/bubbles"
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

func TestRepeatedListsAreSpread(t *testing.T) {
	for size, period := range map[int]time.Duration{0: 0, 5000: time.Second, 200_000: retrySpread} {
		synctest.Test(t, func(t *testing.T) {
			var waits []time.Duration
			for range 1000 {
				begin := time.Now()
				if err := spreadList(t.Context(), size); err != nil {
					t.Fatal(err)
				}
				waits = append(waits, time.Since(begin))
			}
			if first, last := slices.Min(waits), slices.Max(waits); first > period/10 || last < period*9/10 || last > period {
				t.Errorf("%d pods: waits from %v to %v, want 0 to %v", size, first, last, period)
			}
		})
	}
}
