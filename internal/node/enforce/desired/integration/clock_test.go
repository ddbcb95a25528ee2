package desired_test

import (
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/desired"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest"
	"github.com/bulkhead-firewall/bulkhead/internal/node/nodetest/fixture"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// It is 8:00, and a rule lasts until noon. A change is made while the clock shows 16:00.
func TestClockThatWasAhead(t *testing.T) {
	for _, story := range []string{
		"tick ahead change correct rule allowed",
		"tick rule ahead change denied correct allowed",
		"ahead tick change correct rule allowed reboot allowed",
		"ahead tick rule correct allowed restart allowed reboot allowed",
		"tick rule ahead change denied correct restart allowed",
		"ahead change correct reboot rule allowed restart allowed",

		// Nothing tells this from a machine that has lost the time.
		"tick rule ahead change correct reboot denied refused change restart denied",
		"tick rule ahead change correct reboot denied remove rule allowed",
		"tick rule ahead change correct reboot denied peer allowed",
	} {
		t.Run(story, func(t *testing.T) {
			dir := t.TempDir()
			right := time.Date(2026, 3, 2, 8, 0, 0, 0, time.UTC)
			now := right
			d := nodetest.New(t, dir, &now)
			apply := func(text string) error {
				_, err := d.Query.Apply(t.Context(), api.ApplyRequest{Files: []api.File{{Name: "p.yaml", Data: text}}})
				return err
			}

			for i, step := range strings.Fields(story) {
				var err error
				switch step {
				case "ahead":
					now = right.Add(8 * time.Hour)
				case "correct":
					now = right
				case "rule":
					err = apply(untilNoon)
				case "remove":
					err = apply(untilNoon[:strings.Index(untilNoon, "  ingress:")])
				case "change":
					err = apply(fixture.Allowing(strings.Repeat("b", i), "nobody").Data)
				case "refused":
					if err := apply(strings.Replace(untilNoon, "T12", "T09", 1)); !api.HasCode(err, api.Conflict) {
						t.Fatalf("step %d: got %v, want a conflict", i, err)
					}
				case "peer":
					rec := gossip.Record{Class: desired.ClassMode, Key: "shop/other", Node: "peer", Value: []byte("alert"),
						Time: gossip.Timestamp(right.UnixMilli()) << 16}
					d.Desired.ApplyRemote(t.Context(), func() []gossip.Record { return []gossip.Record{rec} }, func(gossip.Record, error) {})
				case "reboot":
					forgetBoot(t, d.Store)
					fallthrough
				case "restart":
					err = d.Store.Close()
					d = nodetest.New(t, dir, &now)
				default:
					desired.ExpireRules(d.Desired, t.Context())
					if got := webReachesCart(d); step != "tick" && (got == policy.Allow) != (step == "allowed") {
						t.Fatalf("step %d: got %v, want the call %s", i, got, step)
					}
				}
				if err != nil {
					t.Fatalf("step %d: %v", i, err)
				}
			}
		})
	}
}

// forgetBoot makes the stored reading of the clock one of an earlier boot.
func forgetBoot(t *testing.T, s *store.Store) {
	var anchor *desired.ClockAnchor
	err := store.ReadValue(s, store.ClockAnchor, &anchor)
	if anchor != nil {
		anchor.At.Boot = "earlier"
		err = store.PutValue(s, store.ClockAnchor, anchor)
	}
	if err != nil {
		t.Fatal(err)
	}
}
