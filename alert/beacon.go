package alert

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/internal/text/quote"
)

// BeaconTest configures the detection of connections whose regular timing suggests
// command-and-control traffic. It uses the time score of RITA (https://github.com/activecm/rita):
// the mean of the symmetry of the intervals (Bowley's skewness) and their closeness to the median
// (median absolute deviation).
type BeaconTest struct {
	Score float64 // threshold; 1 is perfectly periodic and 0.5 is random; default 0.85
	Calls int     // number of calls that are scored together; default 24
}

func (t *BeaconTest) defaults() {
	setDefault(&t.Score, 0.85)
	setDefault(&t.Calls, 24)
}

const (
	// minInterval is the shortest interval that can be reported as a beacon. Counters are read every ten seconds, so
	// more frequent calls always look regular.
	minInterval = 20 * time.Second
	// minSpread is the spread of the intervals below which their symmetry is ignored, as in RITA.
	minSpread = 10 * time.Second
)

// Calls records the times at which one workload called one outside host. The zero value is empty.
type Calls struct {
	at []int64 // Unix seconds
}

// Last returns the time of the latest call.
func (c *Calls) Last() time.Time {
	if len(c.at) == 0 {
		return time.Time{}
	}
	return time.Unix(c.at[len(c.at)-1], 0)
}

// Note records a call. Once t.Calls consecutive intervals are regular, it returns their median and
// true, and discards the recorded calls.
func (c *Calls) Note(t BeaconTest, at time.Time) (interval time.Duration, odd bool) {
	t.defaults()
	if at.Before(c.Last().Add(-minInterval)) {
		c.at = nil // the clock was set back
	}
	if second := at.Unix(); len(c.at) == 0 || second > c.at[len(c.at)-1] { // calls within one second count once
		c.at = append(c.at, second)
	}
	if len(c.at) <= t.Calls {
		return 0, false
	}
	interval, score := regularity(c.at)
	if score < t.Score || interval < minInterval {
		c.at = slices.Delete(c.at, 0, 1) // slide the window by one call
		return 0, false
	}
	c.at = nil
	return interval, true
}

// regularity returns the median interval between the given Unix times, and their RITA time score.
func regularity(at []int64) (median time.Duration, score float64) {
	var intervals []float64
	for i := 1; i < len(at); i++ {
		intervals = append(intervals, float64(at[i]-at[i-1]))
	}
	slices.Sort(intervals)
	q1 := quantile(intervals, 0.25)
	q2 := quantile(intervals, 0.5)
	q3 := quantile(intervals, 0.75)
	skew := 0.0
	if q3-q1 >= minSpread.Seconds() && q2 != q1 && q2 != q3 {
		skew = (q1 + q3 - 2*q2) / (q3 - q1)
	}
	deviations := make([]float64, len(intervals))
	for i, interval := range intervals {
		deviations[i] = math.Abs(interval - q2)
	}
	slices.Sort(deviations)
	symmetry := 1 - math.Abs(skew)
	closeness := max(0, 1-quantile(deviations, 0.5)/q2)
	return time.Duration(q2 * float64(time.Second)), (symmetry + closeness) / 2
}

// quantile returns the interpolated quantile of sorted values.
func quantile(values []float64, share float64) float64 {
	at := share * float64(len(values)-1)
	low := int(at)
	if low+1 >= len(values) {
		return values[low]
	}
	return values[low] + (at-float64(low))*(values[low+1]-values[low])
}

// Beacon returns the alert for regular calls to an outside host. c is the latest call.
func Beacon(c *Case, calls int, interval time.Duration) Alert {
	a, k := connection(c)
	a.Kind = Beaconing
	a.Severity = High
	a.Verdict = c.Record.Verdict
	a.foldKey = "calls " + k.String()
	reason := fmt.Sprintf("%s connects to %s about every %s (%d times so far), which resembles command-and-control traffic; "+
		"%s did not do this during learning", a.Client.name(), a.target(k), interval, calls, a.Client.service())
	a.Reason = quote.Text(reason)
	a.Advice = "identify the program; if this is expected (telemetry, a licence check), name that host in a rule: " +
		a.Suggest(command.Generate(a.Client.service()), advice.Inspect)
	return a
}
