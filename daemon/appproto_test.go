package daemon

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
)

// says opens a connection from the pod, and writes one thing after another, each when the server has answered.
func (p *pod) says(to netip.Addr, port int, things ...string) {
	p.n.t.Helper()
	c, err := p.dial(to, port)
	p.n.must(err)
	defer c.Close()
	buf := make([]byte, 4096)
	p.n.must(c.SetDeadline(soon()))
	for _, text := range things {
		_, err := c.Write([]byte(text))
		p.n.must(err)
		_, err = c.Read(buf)
		p.n.must(err)
	}
}

// spoken gives what is known to be spoken at each port.
func (p *process) spoken() map[uint16]string {
	p.n.t.Helper()
	g, err := p.client.Graph(ctx)
	p.n.must(err)
	out := map[uint16]string{}
	for _, e := range g.Edges {
		out[e.Port] = strings.TrimSpace(e.AppProtocol + " " + e.SNI)
	}
	return out
}

// TestProtocolOfEdge: what is spoken on a new edge is named by the packets that follow its first, with the host
// that TLS asks for; another protocol on an edge that always spoke the same is an alert.
func TestProtocolOfEdge(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	d := n.start("alerts: {protocolMismatch: {connections: 1}}")
	web, db := n.pod("web-1"), n.pod("db-1")
	d.add(web, db)
	db.serve(5432)
	db.serve(443)
	const query = "Q\x00\x00\x00\x0eselect 1;\x00"
	eventually(t, "protocols", func() error {
		web.says(db.v4, 5432, query, query)
		if c, err := web.dial(db.v4, 443); err == nil { // which is no TLS server: the hello is enough
			n.must(c.SetDeadline(time.Now().Add(200 * time.Millisecond)))
			_ = tls.Client(c, &tls.Config{ServerName: "pay.example.com"}).Handshake()
			c.Close()
		}
		if got := d.spoken(); got[5432] != "PostgreSQL" || got[443] != "TLS pay.example.com" {
			return fmt.Errorf("spoken: %v", got)
		}
		return nil
	})
	if a := d.alertsOf(alert.ProtocolMismatch); len(a) > 0 {
		t.Errorf("alerts of ordinary connections: %+v", a)
	}

	odd := n.pod("web-2")
	d.add(odd)
	c, err := odd.dial(db.v4, 5432)
	n.must(err)
	defer c.Close()
	tick := time.NewTicker(50 * time.Millisecond) // a peer that takes its time, as sshd does to look the client up
	defer tick.Stop()
	for range 20 {
		<-tick.C
		_, err := c.Write([]byte("SSH-2.0-OpenSSH_9.2\r\n"))
		n.must(err)
	}
	a := d.wantAlert(alert.ProtocolMismatch, "of SSH", func(a alert.Alert) bool {
		return a.Reason == "shop/web-2 uses SSH with shop/db on TCP/5432, where shop/web previously always used PostgreSQL"
	})
	if a.Technique != "T1571" || a.Severity != alert.High {
		t.Errorf("alert %+v", a)
	}
	if got := d.spoken()[5432]; got != "PostgreSQL" {
		t.Errorf("the edge speaks %s now", got)
	}
	odd.says(db.v4, 5432, "SSH-2.0-OpenSSH_9.2\r\n") // it is reported, and passes
}
