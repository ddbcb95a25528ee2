package kubesync

import (
	"fmt"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/lastgood"
)

func TestEndpointsInOtherFiles(t *testing.T) {
	const slice = `{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, ports: [{port: 5432}],
 metadata: {name: db-%[1]d, labels: {kubernetes.io/service-name: db}}, endpoints: [{addresses: [198.51.100.%[1]d]}]}`
	files := lastgood.Restore(map[string][]byte{
		"a.yaml": fmt.Appendf(nil, slice, 1),
		"b.yaml": []byte(`{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {clusterIP: 10.96.0.20, ports: [{port: 5432}]}}`),
		"c.yaml": fmt.Appendf(nil, slice, 2),
	}, parseInventory(nil))
	if services := mergeInventory(files).services; len(services) != 1 || len(services[0].Endpoints) != 2 {
		t.Errorf("want one Service with two endpoints, got %+v", services)
	}
}
