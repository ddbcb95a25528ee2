package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/aligned"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/routine"
)

// Nodes share their alerts (see alert.Shared) next to their endpoints, under keys that older versions ignore.

const (
	// alertKey is the key prefix of a shared alert.
	alertKey = "@alert "
	// sharedAlertsEvery is the interval at which changed alerts are shared. It is short, so that nodes can exchange an
	// alert several times before it is delivered.
	sharedAlertsEvery = 200 * time.Millisecond
	// maxSharedAlert limits the bytes of a shared alert.
	maxSharedAlert = 16 << 10
)

// routineSharedAlerts shares the alerts of this node until ctx ends.
func (c *Member) routineSharedAlerts(ctx context.Context) error {
	former := map[string]bool{} // the alerts that the previous daemon shared
	for _, e := range c.State.Entries(c.cfg.Node, gossip.Endpoints) {
		if strings.HasPrefix(e.Key, alertKey) {
			former[e.Key] = true
		}
	}
	pending := c.alerts.List.HasNews()
	for routine.Wait(ctx, aligned.Tick(sharedAlertsEvery)) {
		c.shareAlerts(former)
		clear(former)
		if !routine.Wait(ctx, pending) {
			break
		}
	}
	return nil
}

// shareAlerts publishes the changed alerts. It withdraws the removed ones, and those in former that it does not
// publish. It modifies former.
func (c *Member) shareAlerts(former map[string]bool) {
	changed, gone := c.alerts.List.News()
	var list []gossip.Entry
	for _, s := range changed {
		value, err := encodeAlert(s)
		if err != nil || len(value) > maxSharedAlert {
			c.log.Debug("alert not sent to other nodes", "alert", s.Alert.ID, "bytes", len(value), "err", err)
			continue
		}
		delete(former, alertKey+s.Key)
		list = append(list, gossip.Entry{Key: alertKey + s.Key, Value: value})
	}
	for _, key := range gone {
		list = append(list, gossip.Entry{Key: alertKey + key})
	}
	for key := range former {
		list = append(list, gossip.Entry{Key: key})
	}
	if len(list) == 0 {
		return
	}
	_, err := c.State.Write(gossip.Endpoints, list...)
	c.health.WarnIf("cluster alerts", err != nil, "cannot share this node's alerts with other nodes: %v", err)
	c.gossipJournal.markDirty()
}

// receiveAlert passes an alert of another node to the dispatcher.
func (c *Member) receiveAlert(owner, key string) {
	var s *alert.Shared // nil withdraws the alert
	if value, exists := c.State.Entry(owner, gossip.Endpoints, key); exists {
		var err error
		if s, err = decodeAlert(value); err != nil || len(value) > maxSharedAlert {
			c.log.Debug("alert refused", "node", owner, "key", key, "bytes", len(value), "err", err)
			s = nil
		}
	}
	c.alerts.Hear(owner, strings.TrimPrefix(key, alertKey), s)
}

// sharedAlert is the value of an [alertKey].
type sharedAlert struct {
	alert.Shared
	// Loss is the reason of a loss of protection in several namespaces. v0.8.0 would show the alert's own field to the team of
	// its client.
	Loss string `json:"loss,omitempty"`
}

// encodeAlert shortens a loss of protection that exceeds maxSharedAlert, so that its teams still see it. It modifies the
// details of s.
func encodeAlert(s alert.Shared) ([]byte, error) {
	out := sharedAlert{Shared: s}
	a := &out.Alert
	if len(a.Details.Affected) == 0 {
		return json.Marshal(out)
	}

	brief := "services have lost protection; node " + a.Node + " has the details"
	namespace, _, _ := strings.Cut(a.Client.Service, "/")
	if seen, _ := a.SeenFrom(namespace); seen.Reason != a.Reason {
		out.Loss, a.Reason = a.Reason, brief
	}
	value, err := json.Marshal(out)
	if len(value) > maxSharedAlert {
		a.Advice, a.Details.Advice = "for the commands that restore it, show this alert on node "+a.Node, nil
		value, err = json.Marshal(out)
	}
	if len(value) > maxSharedAlert {
		out.Loss, a.Reason = "", brief
		value, err = json.Marshal(out)
	}
	return value, err
}

func decodeAlert(value []byte) (*alert.Shared, error) {
	var in sharedAlert
	err := json.Unmarshal(value, &in)
	in.Alert.Reason = cmp.Or(in.Loss, in.Alert.Reason)
	return &in.Shared, err
}
