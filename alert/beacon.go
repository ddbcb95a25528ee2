package alert

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// BeaconTest says when calls are so regular that a program makes them to hear what it is to do. The score is that of
// RITA for times (https://github.com/activecm/rita): the mean of how symmetric the intervals between calls are (Bowley's
// skewness) and of how close they are to their median (median absolute deviation).
type BeaconTest struct {
	Score float64 // from which calls are odd; 1 is a clock, calls at random have 0.5; default 0.85
	Calls int     // that are looked at together; default 24
}

func (t *BeaconTest) defaults() {
	if t.Score <= 0 {
		t.Score = 0.85
	}
	if t.Calls <= 0 {
		t.Calls = 24
	}
}

const (
	// minInterval is the shortest interval that is judged: calls are counted every ten seconds, so what calls more often
	// always looks regular.
	minInterval = 20 * time.Second
	// minSpread is below what the spread of intervals says nothing of their symmetry; RITA's.
	minSpread = 10 * time.Second
)

// Calls are the times at which one workload called one outside host. The zero value has none.
type Calls struct {
	at []int64 // Unix seconds
}

// Last is when it called last.
func (c *Calls) Last() time.Time {
	if len(c.at) == 0 {
		return time.Time{}
	}
	return time.Unix(c.at[len(c.at)-1], 0)
}

// Note takes a call. Where enough of them were regular it gives their interval, and begins anew.
func (c *Calls) Note(t BeaconTest, at time.Time) (interval time.Duration, odd bool) {
	t.defaults()
	if at.Before(c.Last().Add(-minInterval)) {
		c.at = nil // the clock was ahead
	}
	if now := at.Unix(); len(c.at) == 0 || now > c.at[len(c.at)-1] {
		c.at = append(c.at, now)
	}
	if len(c.at) <= t.Calls {
		return 0, false
	}
	interval, score := regular(c.at)
	if score < t.Score || interval < minInterval {
		c.at = slices.Delete(c.at, 0, 1)
		return 0, false
	}
	c.at = nil
	return interval, true
}

// regular gives the median of the intervals between times, and RITA's score.
func regular(at []int64) (median time.Duration, score float64) {
	var between []float64
	for i, t := range at[1:] {
		between = append(between, float64(t-at[i]))
	}
	slices.Sort(between)
	q1, q2, q3 := quantile(between, 0.25), quantile(between, 0.5), quantile(between, 0.75)
	skew := 0.0
	if q3-q1 >= minSpread.Seconds() && q2 != q1 && q2 != q3 {
		skew = (q1 + q3 - 2*q2) / (q3 - q1)
	}
	for i, b := range between {
		between[i] = math.Abs(b - q2)
	}
	slices.Sort(between)
	return time.Duration(q2 * float64(time.Second)), (1 - math.Abs(skew) + max(0, 1-quantile(between, 0.5)/q2)) / 2
}

// quantile is of sorted values.
func quantile(values []float64, share float64) float64 {
	at := share * float64(len(values)-1)
	low := int(at)
	if low+1 >= len(values) {
		return values[low]
	}
	return values[low] + (at-float64(low))*(values[low+1]-values[low])
}

// Beacon is about regular calls to an outside host, of which c is the last.
func Beacon(c *Case, calls int, interval time.Duration) Alert {
	a, k := connection(c)
	a.Kind, a.Severity, a.Verdict, a.cause = Beaconing, High, c.Record.Verdict, "calls "+k.String()
	a.Reason = quote.Text(fmt.Sprintf("%s connects to %s about every %s (%d times so far), which resembles command-and-control traffic; %s did not do this during learning",
		a.Client.name(), a.target(k), interval, calls, k.Client))
	a.Advice = "identify the program; if this is expected (telemetry, a licence check), name that host in a rule: bulkhead policy generate --service " + quote.Shell(k.Client.String())
	return a
}
