//go:build !race

package publish_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

func TestLimits(t *testing.T) {
	c := newCluster(t)
	c.pod("shop/popular")
	c.pod("shop/scanned")
	var labels []string
	for i := range 30 {
		labels = append(labels, fmt.Sprintf("example.com/%s%d=%[1]s", strings.Repeat("x", 60), i))
	}
	for i := range 120 {
		client := fmt.Sprint("billing/client-", i)
		c.pod(client, labels...)
		c.connect(client, "shop/popular", 8080, policy.Allow)
		c.connect("billing/client-0", "shop/scanned", uint16(1+i), policy.Deny)
	}
	c.publish()
	if n := len(c.objects("")); n != 50 {
		t.Errorf("one round wrote %d objects, want 50", n)
	}
	objects := c.objects("shop") // the many changes in billing have not delayed these
	if size := len(objects["popular"]); size > 769<<10 || size < 600<<10 {
		t.Errorf("the object of a popular service has %d bytes, want almost 768 KiB", size)
	}
	if !strings.Contains(objects["scanned"], `"edgeCount":64,`) {
		t.Error("the edges of a scan are not limited to 64")
	}
	p, err := c.team("shop").Preview(t.Context(), previewRequest(shopPolicy("p", "{podSelector: {}}")))
	if err != nil || len(p.Incomplete) != 1 || !strings.HasPrefix(p.Incomplete[0], "shop/popular has too many peers") {
		t.Errorf("incomplete: %q, error %v", p.Incomplete, err)
	}
}
