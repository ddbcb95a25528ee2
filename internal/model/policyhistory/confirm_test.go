package policyhistory

import (
	"testing"
	"time"
)

// TestTimeLeft: within one boot only the time since boot counts, in another one only the clock, and
// neither lets a change live longer than it was given.
func TestTimeLeft(t *testing.T) {
	wall := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	p := Pending{Began: wall, Deadline: wall.Add(time.Minute), Boot: "a", SinceBoot: 1060 * time.Second}
	for _, c := range []struct {
		what string
		at   Moment
		want time.Duration
	}{
		{"at once", Moment{wall, "a", 1000 * time.Second}, time.Minute},
		{"the clock was set ahead", Moment{wall.Add(time.Hour), "a", 1010 * time.Second}, 50 * time.Second},
		{"the clock was set back", Moment{wall.Add(-time.Hour), "a", 1061 * time.Second}, -time.Second},
		{"another boot, in time", Moment{wall.Add(40 * time.Second), "b", 10 * time.Second}, 20 * time.Second},
		{"another boot, too late", Moment{wall.Add(2 * time.Minute), "b", 10 * time.Second}, -time.Minute},
		{"another boot with a clock in the past", Moment{time.Unix(0, 0), "b", 10 * time.Second}, time.Minute},
		{"the boot is not known", Moment{wall.Add(40 * time.Second), "", 0}, 20 * time.Second},
	} {
		if got := timeLeft(&p, c.at); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}
