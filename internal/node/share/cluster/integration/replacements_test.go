package integration

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/fanout"
)

// replacements has the ways in which a worker ends. Each returns the machine that replaces it.
var replacements = []struct {
	name    string
	replace func(*pool, *machine) *machine
}{
	{"drained", func(p *pool, m *machine) *machine {
		p.deletePod(m)
		m.Index.Withdraw(m.pod(), m.Index.View().Workload(m.pod()).Source)
		m.Cluster.WorkloadChanged(m.pod())
		p.awaitNoIdentity(m)
		p.fail(m)
		p.deleteNode(m)
		return p.next()
	}},
	{"killed, and its addresses are used again", func(p *pool, m *machine) *machine {
		p.fail(m)
		p.await("its pod keeps its identity", 0, func(o *machine) bool { return o.knowsPod(m) })
		p.deleteNode(m)
		p.awaitNoIdentity(m)
		p.deletePod(m)
		next := p.next()
		next.addr, next.podAddr = m.addr, m.podAddr
		return next
	}},
	{"killed, and its name is used again", func(p *pool, m *machine) *machine {
		p.fail(m)
		p.deletePod(m)
		p.awaitNoIdentity(m)
		p.deleteNode(m)
		next := p.next()
		next.name = m.name
		return next
	}},
	{"its name is used again before it is missed", func(p *pool, m *machine) *machine {
		p.powerOff(m)
		p.deletePod(m)
		p.deleteNode(m)
		next := p.next()
		next.name = m.name
		return next
	}},
	{"lingering", func(p *pool, m *machine) *machine {
		p.putNode(m, `"deletionTimestamp": "2000-01-01T00:00:00Z",`, "")
		p.await("it is present while it answers", 0, func(o *machine) bool { return o.presence(m) == fanout.NodePresent })
		p.fail(m)
		p.await("it is missing while its pod is ready", 0, func(o *machine) bool { return o.presence(m) == fanout.NodeMissing })
		p.deletePod(m)
		p.await("it is removed", 0, func(o *machine) bool { return o.presence(m) == fanout.NodeRemoved })
		p.deleteNode(m)
		return p.next()
	}},
	{"reimaged", func(p *pool, m *machine) *machine {
		p.fail(m)
		p.deletePod(m)
		return p.reimage(m)
	}},
	{"reimaged before it is missed", func(p *pool, m *machine) *machine {
		p.powerOff(m)
		p.deletePod(m)
		return p.reimage(m)
	}},
}

// replace replaces a worker in one of the ways, and checks that nothing of it is left.
func (p *pool) replace(m *machine, way int) *machine {
	p.t.Helper()
	r := replacements[way%len(replacements)]
	next := p.join(r.replace(p, m))
	p.await(r.name+": no node is missing, and the old pod is unknown", 2*time.Second, func(o *machine) bool {
		_, missing := o.Hub.Nodes()
		return len(missing) == 0 && o.Index.Find("shop", m.pod()) == nil
	})
	p.expectNoAlerts(r.name)
	return next
}

func (p *pool) expectNoAlerts(when string) {
	p.t.Helper()
	for _, m := range p.running {
		if alerts := m.openAlerts(); len(alerts) > 0 {
			p.t.Fatalf("%s: %s has the alerts %q", when, m.name, alerts)
		}
	}
}

func (p *pool) awaitAlert(text string) {
	p.t.Helper()
	p.await("an alert with "+text, 2*time.Minute, func(o *machine) bool {
		return slices.ContainsFunc(o.openAlerts(), func(reason string) bool { return strings.Contains(reason, text) })
	})
}

func TestReplacement(t *testing.T) {
	for way, r := range replacements {
		t.Run(r.name, func(t *testing.T) {
			simulate(t, func(p *pool) {
				p.replace(p.join(p.next()), way)
				time.Sleep(30 * time.Second) // alarms about keys are delayed
				p.expectNoAlerts("later")
			})
		})
	}
}

func TestScaleDownRaisesNoAlert(t *testing.T) {
	for name, node := range map[string]struct{ metadata, spec string }{
		"Karpenter":          {metadata: `"deletionTimestamp": "2000-01-01T00:00:00Z",`},
		"Cluster Autoscaler": {spec: `"taints": [{"key": "other"}, {"key": "ToBeDeletedByClusterAutoscaler"}]`},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(p *pool) {
				m := p.join(p.next())
				p.putNode(m, node.metadata, node.spec)
				p.fail(m)
				before := p.network.callsTo(m.addr)
				time.Sleep(2 * time.Minute)

				p.expectNoAlerts("while the Node lingers")
				if calls := p.network.callsTo(m.addr) - before; calls > 0 {
					t.Errorf("got %d calls to its address, want none", calls)
				}
				p.await("its pod and its key stay with their objects", 0, func(o *machine) bool {
					return o.knowsPod(m) && o.Cluster.State.KeyOf(m.name) != nil
				})
			})
		})
	}
}

func TestAlertEndsWithItsNode(t *testing.T) {
	simulate(t, func(p *pool) {
		deleted, reimaged := p.join(p.next()), p.join(p.next())
		p.putNode(deleted, "", `"taints": [{"key": "node.kubernetes.io/unreachable"}]`)
		p.fail(deleted)
		p.fail(reimaged)
		p.awaitAlert("the daemon of " + deleted.name)
		p.awaitAlert("the daemon of " + reimaged.name)

		p.deleteNode(deleted)
		p.await("only the alert about the other node is open", 15*time.Second, func(o *machine) bool {
			open := o.openAlerts()
			return len(open) == 1 && strings.Contains(open[0], reimaged.name)
		})
		p.join(p.reimage(reimaged))
		p.await("no alert is open", 15*time.Second, func(o *machine) bool { return len(o.openAlerts()) == 0 })
	})
}

func TestAlertSaysThatItsNodeIsBack(t *testing.T) {
	simulate(t, func(p *pool) {
		m := p.join(p.next())
		p.fail(m)
		p.awaitAlert("the daemon of " + m.name + " has not answered")
		before := p.stable[0].Alerting.OfKind(alert.DaemonDown)[0]

		p.start(m, m.addr)
		p.awaitAlert("the outage has ended: the daemon of " + m.name + " was missed at " + before.Details.Began.UTC().Format(time.RFC3339))
		time.Sleep(time.Minute)
		for _, o := range p.running {
			list := o.Alerting.OfKind(alert.DaemonDown)
			if len(list) != 1 {
				t.Fatalf("%s lists %+v, want one alert", o.name, list)
			}
			a := list[0]
			isSame := a.ID == before.ID && a.Severity == before.Severity && a.Count == 1 && a.Details.Acked.IsZero()
			if !isSame || !a.Details.Ended.After(a.Details.Began) || strings.Contains(a.Advice, "mode") {
				t.Errorf("%s lists %+v with %+v, want the same open alert, with its end and without the switch", o.name, a, a.Details)
			}
		}
	})
}

func TestOneAlertForEachOutage(t *testing.T) {
	simulate(t, func(p *pool) {
		expect := func(want int) {
			t.Helper()
			time.Sleep(3 * time.Minute)
			if list := p.stable[1].Alerting.OfKind(alert.DaemonDown); len(list) != want {
				t.Fatalf("got %+v, want %d alerts", list, want)
			}
		}
		m := p.join(p.next())
		p.fail(m)
		expect(1)

		reporter := slices.MinFunc(p.running, func(a, b *machine) int { return strings.Compare(a.name, b.name) })
		p.powerOff(reporter)
		p.start(reporter, reporter.addr)
		expect(1)

		// A new node gets the name, and its daemon never starts.
		p.deleteNode(m)
		expect(1)
		p.putNode(m, "", "")
		expect(2)
	})
}

// A new machine can know the members before they admit it. They do not respond to its first requests then.
func TestAlertOutlastsItsMachine(t *testing.T) {
	simulate(t, func(p *pool) {
		lists := func(o *machine) bool { return len(o.Alerting.OfKind(alert.Tamper)) == 1 }
		m := p.join(p.next())
		m.Alerts.Send(alert.Tampering{Time: time.Now(), What: "a route was added"}.Alert(m.name))
		p.await("the alert is listed", 10*time.Second, lists)
		time.Sleep(2 * time.Minute) // its news are withdrawn
		p.fail(m)
		p.join(m)

		p.fail(m)
		p.deletePod(m)
		p.deleteNode(m)
		time.Sleep(2 * time.Second)
		next := p.next()
		next.name, next.addr = m.name, m.addr
		p.start(next, next.addr)

		for i := range 4 * 50 {
			if i == 4*4 {
				p.putNode(next, "", "")
			}
			p.await("the alert stays listed", 0, lists)
			time.Sleep(250 * time.Millisecond)
		}
		if !lists(next) {
			t.Error("the new machine has not taken over the alert")
		}
	})
}

// A kubelet registers its Node again after a user has deleted it.
func TestDeletedNodeThatStillRuns(t *testing.T) {
	simulate(t, func(p *pool) {
		m := p.join(p.next())
		p.deleteNode(m)
		time.Sleep(2 * time.Minute)
		p.await("it stays while it answers", 0, func(o *machine) bool { return o.presence(m) == fanout.NodePresent && o.knowsPod(m) })

		p.fail(m)
		p.awaitNoIdentity(m)
		p.putNode(m, "", "")
		p.await("its pod is back", 0, func(o *machine) bool { return o.presence(m) == fanout.NodeMissing && o.knowsPod(m) })
	})
}

func TestOtherKeyIsRefused(t *testing.T) {
	for name, isReimaged := range map[string]bool{"the Node is unchanged": false, "it only announces the address of the Node": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(p *pool) {
				m := p.join(p.next())
				key := m.Cluster.State.KeyOf(m.name)
				p.fail(m)
				p.deletePod(m)

				other, successor := p.reimage(m), p.reimage(m)
				if isReimaged {
					p.putNode(successor, "", "")
					other.addr = p.next().addr
				}
				p.start(other, m.addr)
				p.awaitAlert("presents a different key")
				time.Sleep(2 * time.Minute)
				p.await("the old key is pinned", 0, func(o *machine) bool {
					return o.presence(m) == fanout.NodeMissing && key.Equal(o.Cluster.State.KeyOf(m.name))
				})

				p.powerOff(other)
				p.putNode(successor, "", "")
				time.Sleep(time.Minute) // it boots
				p.join(successor)
			})
		})
	}
}

// Kubernetes does not vouch for a new key on the same running machine, so the alert has to name a remedy that works.
func TestNodeWithoutStateRejoinsAfterReboot(t *testing.T) {
	simulate(t, func(p *pool) {
		m := p.join(p.next())
		p.powerOff(m)
		m.dir = ""
		p.start(m, m.addr)
		p.await("an alert advises a reboot", 2*time.Minute, func(o *machine) bool {
			return slices.ContainsFunc(o.Alerting.OfKind(alert.Cluster), func(a alert.Alert) bool { return strings.Contains(a.Advice, "reboot it") })
		})

		p.powerOff(m)
		p.deletePod(m)
		rebooted := p.reimage(m)
		rebooted.dir = m.dir
		p.join(rebooted) // it fails unless all members admit the node
	})
}
