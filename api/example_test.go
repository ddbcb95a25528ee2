package api_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// cannedDaemon stands in for a daemon, so that the example runs anywhere.
type cannedDaemon string

func (body cannedDaemon) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(string(body)))}, nil
}

// This example lists the workloads whose policies are not enforced. To call the local daemon, use api.NewClient("").
func ExampleClient_Workloads() {
	client := api.NewClientWithTransport("example", cannedDaemon(`[
		{"namespace": "shop", "name": "db-0", "protection": {"status": "enforced"}},
		{"namespace": "shop", "name": "web-1", "protection": {"status": "open", "reason": "no policy selects it"}}]`))
	defer client.Close()

	workloads, err := client.Workloads(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	for _, w := range workloads {
		if w.Protection.Status != api.ProtectionEnforced {
			fmt.Printf("%s/%s is %s: %s\n", w.Namespace, w.Name, w.Protection.Status, w.Protection.Reason)
		}
	}
	// Output: shop/web-1 is open: no policy selects it
}
