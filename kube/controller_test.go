package kube

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/identity"
)

// A controller is expanded to the pods that it would create, unless the files already have them.
func TestControllers(t *testing.T) {
	inv, err := ParseManifests("in.yaml", []byte(`
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2, template: {metadata: {labels: {app: web}}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: idle}, spec: {replicas: 0, template: {metadata: {labels: {app: idle}}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: runs, namespace: x}, spec: {replicas: 3, template: {}}}
---
{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: runs-6f9, namespace: x, ownerReferences: [{kind: Deployment, name: runs}]}, spec: {replicas: 3, template: {}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: runs-6f9-abcde, namespace: x, labels: {pod-template-hash: 6f9}, ownerReferences: [{kind: ReplicaSet, name: runs-6f9, controller: true}]}, spec: {nodeName: n1}}
---
{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {template: {metadata: {labels: {app: db}}}}}
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}, spec: {template: {spec: {nodeSelector: {disk: ssd}}}}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: backup}, spec: {jobTemplate: {spec: {parallelism: 2, template: {}}}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: done}, spec: {template: {}}, status: {completionTime: "2026-01-02T03:04:05Z"}}
---
{apiVersion: argoproj.io/v1alpha1, kind: Rollout, metadata: {name: shop}, spec: {replicas: 2, template: {metadata: {labels: {app: shop}}, spec: {containers: []}}}}
---
{apiVersion: apps.openshift.io/v1, kind: DeploymentConfig, metadata: {name: old, namespace: x}, spec: {template: {metadata: {labels: {app: old}}, spec: {containers: []}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: old-3-abcde, namespace: x, labels: {app: old, deployment: old-3}, ownerReferences: [{kind: ReplicationController, name: old-3}]}, spec: {nodeName: n1}}
---
{apiVersion: example.com/v1, kind: Fleet, metadata: {name: fleet}, spec: {replicas: many, template: {metadata: {labels: {app: fleet}}, spec: {containers: []}}}}
---
{apiVersion: v1, kind: Node, metadata: {name: n1, labels: {disk: ssd}}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2, labels: {disk: hdd}}}
`))
	if err != nil {
		t.Fatal(err)
	}
	if err := inv.Complete(); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, w := range inv.Workloads {
		fmt.Fprintf(&got, "%s/%s of %s on %s, %d addresses, %s\n", w.Namespace, w.Name, w.Service.Name, w.Node, len(w.Addrs), w.Labels["statefulset.kubernetes.io/pod-name"])
	}
	want := `default/agent-0 of agent on n1, 2 addresses, 
default/backup-0 of backup on node1, 2 addresses, 
default/backup-1 of backup on node1, 2 addresses, 
default/db-0 of db on node1, 2 addresses, db-0
default/done-0 of done on node1, 0 addresses, 
default/idle-0 of idle on node1, 0 addresses, 
default/shop-0 of shop on node1, 2 addresses, 
default/shop-1 of shop on node1, 2 addresses, 
default/web-0 of web on node1, 2 addresses, 
default/web-1 of web on node1, 2 addresses, 
x/old-3-abcde of old on n1, 2 addresses, 
x/runs-6f9-abcde of runs on n1, 2 addresses, 
`
	if len(inv.Unread) != 1 || inv.Unread[0].Kind != "Fleet" {
		t.Errorf("not read: %v", inv.Unread)
	}
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
	inv, err = ParseManifests("in.yaml", []byte("{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2147483647, template: {}}}"))
	if err != nil {
		t.Fatal(err)
	}
	if err := inv.Complete(); err == nil || err.Error() != "in.yaml:1: Deployment default/web: more than 100000 pods with those of others" {
		t.Error(err)
	}
}

// The backends of a Service without a selector come from its endpoints.
func TestEndpoints(t *testing.T) {
	inv, err := ParseManifests("in.yaml", []byte(`
{apiVersion: v1, kind: Service, metadata: {name: kubernetes}, spec: {clusterIP: 10.96.0.1, ports: [{name: https, port: 443, targetPort: 6443}]}}
---
{apiVersion: v1, kind: Endpoints, metadata: {name: kubernetes}, subsets: [{addresses: [{ip: 172.18.0.3}], ports: [{name: https, port: 6443}]}]}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: kubernetes-x, labels: {kubernetes.io/service-name: kubernetes}}, addressType: IPv4, endpoints: [{addresses: [172.18.0.3]}, {addresses: [172.18.0.4]}], ports: [{name: https, port: 6443}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	v, err := inv.View()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, b := range v.Backends(identity.VIPKey{Addr: netip.MustParseAddr("10.96.0.1"), Protocol: identity.TCP, Port: 443}) {
		got = append(got, fmt.Sprintf("%s:%d", b.Workload.Name, b.Port))
	}
	if fmt.Sprint(got) != "[172.18.0.3:6443 172.18.0.4:6443]" {
		t.Errorf("behind it: %v", got)
	}
}
