package daemon

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

// TestForceDeletedPodKeepsItsService verifies that a pod that outlives its object does not become a service of its own.
func TestForceDeletedPodKeepsItsService(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	server, key := n.serveAPI()
	d := n.start(key, `containerd: ""`, `podman: ""`)
	db, web := n.pod("pg-2"), n.pod("web-1")
	owned := strings.Replace(db.object("postgresql"), "labels:", "ownerReferences: [{apiVersion: db.example.io/v1, kind: Cluster, name: pg, uid: u, controller: true}], labels:", 1)
	server.Apply(t, owned)
	d.cni(db.kubelet())
	server.Delete(t, owned)
	server.Apply(t, web.object("web"))
	d.cni(web.kubelet()) // waits for its object, which follows the deletion
	db.serve(5432)
	n.must(web.reaches(db.v4, 5432))
	eventually(t, "the edge is learned", func() error { return d.sees("shop/web shop/pg TCP/5432") })
	if edges := d.edges(); len(edges) != 1 {
		t.Errorf("edges %+v", edges)
	}
}

// TestReplyInFlightIsNoEdge verifies that the reply to a request from before the rules is not learned.
func TestReplyInFlightIsNoEdge(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start()
	web, clock := n.pod("web-1"), n.pod("clock-1")
	client, server, buf := web.udp(0), clock.udp(123), make([]byte, 16)
	_, err := client.WriteToUDPAddrPort([]byte("request"), netip.AddrPortFrom(clock.v4, 123))
	n.must(errors.Join(err, server.SetReadDeadline(soon())))
	_, from, err := server.ReadFromUDPAddrPort(buf)
	n.must(err)
	d.add(web, clock)
	_, err = server.WriteToUDPAddrPort([]byte("reply"), from)
	n.must(errors.Join(err, client.SetReadDeadline(soon())))
	_, err = client.Read(buf)
	n.must(err)
	clock.serve(8080)
	n.must(web.reaches(clock.v4, 8080)) // logged after the reply
	eventually(t, "the later edge is learned", func() error { return d.sees("shop/web shop/clock TCP/8080") })
	if edges := d.edges(); len(edges) != 1 {
		t.Errorf("edges %+v", edges)
	}
}
