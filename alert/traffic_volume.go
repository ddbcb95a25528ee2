package alert

import (
	"fmt"
	"strings"
	"time"

	"github.com/bulkhead-firewall/bulkhead/identity"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// VolumeTest configures the detection of a workload that sends far more than is usual for its
// service. The usual volume is based on block maxima (E. J. Gumbel, Statistics of Extremes, 1958):
// for each of the last seven days, the largest number of bytes that one of its workloads sent in
// one interval.
type VolumeTest struct {
	Factor float64 // threshold, as a multiple of the weekly maximum; default 20
	MiB    float64 // smaller volumes per interval never raise an alert; default 32
}

func (t *VolumeTest) defaults() {
	setDefault(&t.Factor, 20)
	setDefault(&t.MiB, 32)
}

// volumeAfter is how long a service must be known before its volume can raise an alert.
const volumeAfter = time.Minute

// Volumes has the stored past volumes of one service. The zero value is empty.
type Volumes struct {
	Since time.Time `json:"since"`
	Days  [7]Day    `json:"days"`

	previous, current interval // the last two intervals, which may belong to one burst
}

// burstGap is the longest time between the ends of two intervals of the same burst. A burst of traffic may span two
// intervals. The first is kept out of the past volumes until the second has been checked, so that the start of a burst does not
// raise the threshold for the rest of it.
const burstGap = 15 * time.Second

// interval records the most bytes that one workload sent in the interval ending at end.
type interval struct {
	end  time.Time
	most uint64
}

// Day records the largest number of bytes that were sent in one interval of a day.
type Day struct {
	Day  int64  `json:"day"` // days since 1970-01-01
	Most uint64 `json:"most"`
}

// Most returns the largest number of bytes that were sent in one interval during the last week.
func (v *Volumes) Most(now time.Time) (most uint64) {
	for _, d := range v.Days {
		if dayOf(now)-d.Day < int64(len(v.Days)) {
			most = max(most, d.Most)
		}
	}
	return most
}

func dayOf(t time.Time) int64 { return t.Unix() / (24 * 60 * 60) }

// Note records the bytes that one workload sent in an interval. It returns the usual maximum and
// reports whether sent far exceeds it.
func (v *Volumes) Note(t VolumeTest, sent uint64, now time.Time) (usual uint64, odd bool) {
	t.defaults()
	if v.Since.IsZero() {
		v.Since = now
	}
	if !v.current.end.Equal(now) { // a new interval begins
		v.keep(v.previous)
		v.previous = v.current
		v.current = interval{end: now}
		if now.Sub(v.previous.end) > burstGap { // the interval that just became the previous one is not part of this burst
			v.keep(v.previous)
		}
	}
	v.current.most = max(v.current.most, sent)
	usual = v.Most(now)
	threshold := max(t.MiB*(1<<20), t.Factor*float64(usual))
	return usual, now.Sub(v.Since) >= volumeAfter && float64(sent) >= threshold
}

// keep adds an interval to the past volumes.
func (v *Volumes) keep(i interval) {
	if i.end.IsZero() {
		return
	}
	d := &v.Days[dayOf(i.end)%int64(len(v.Days))]
	if d.Day != dayOf(i.end) {
		*d = Day{Day: dayOf(i.end)}
	}
	d.Most = max(d.Most, i.most)
}

// Sent describes a workload that sent far more than is usual for its service.
type Sent struct {
	Time     time.Time
	Span     time.Duration // length of the interval
	Workload *identity.Workload
	Bytes    uint64
	Usual    uint64 // the maximum of the last week
	Peers    []Edge // its peers during the interval
}

// Alert returns the alert for the volume.
func (s Sent) Alert(node string) Alert {
	a := Alert{
		Kind:     Volume,
		Severity: Medium,
		Client:   workloadParty(s.Workload),
		Verdict:  policy.Allow,
		Count:    1,
		Time:     s.Time,
		First:    s.Time.Add(-s.Span),
		Last:     s.Time,
		Node:     node,
		foldKey:  "volume",
	}
	a.Reason = fmt.Sprintf("%s sent %s in %s; the most that %s sent in an equal interval during the last week is %s",
		a.Client.name(), size(s.Bytes), s.Span.Round(time.Second), a.Client.service(), size(s.Usual))
	var peers []string
	for _, e := range s.Peers[:min(len(s.Peers), maxNamed)] {
		peers = append(peers, fmt.Sprintf("%s %s/%d", shownServer(e), e.Protocol, e.Port))
	}
	if len(peers) > 0 {
		a.Server = Party{Service: s.Peers[0].Server}
		a.Protocol = s.Peers[0].Protocol
		a.Port = s.Peers[0].Port
		a.Reason += "; its peers were " + strings.Join(peers, ", ")
	}
	a.Advice = "find out what " + a.Client.name() + " sent; it may be a backup, a migration or data exfiltration"
	return a
}

// size formats a number of bytes with a suitable unit.
func size(n uint64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20))
	}
	return fmt.Sprintf("%.0f KiB", float64(n)/(1<<10))
}
