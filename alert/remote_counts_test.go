package alert

import (
	"testing"
	"time"
)

// The delivery state of a shared alert is used for slicing and for the backoff, so invalid values must not stop the daemon.
func TestSharedAlertWithInvalidCounts(t *testing.T) {
	for name, damage := range map[string]func(*Shared){
		"negative edges": func(s *Shared) { s.Edges = -1 },
		"negative times": func(s *Shared) { s.Times = -1 },
		"sent no times":  func(s *Shared) { s.Times = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			sender := newTestFolder()
			sent := sender.see(time.Minute, sample("shop/web", "shop/db", 5432))
			news, _ := sender.News()
			damage(&news[0])

			receiver := newTestFolder()
			receiver.Hear("n2", news[0].Key, &news[0])
			receiver.Respond(sent[0].ID, DeniedBy, Response{}) // adopts the other node's state
			got := receiver.see(time.Hour, sample("shop/web", "shop/cache", 6379))
			if len(got) != 1 {
				t.Errorf("sent %q, want one alert for the new edge", short(got))
			}
		})
	}
}
