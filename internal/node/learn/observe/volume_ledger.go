package observe

import (
	"cmp"
	"time"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/ledger"
)

// minRetainedVolume is the smallest volume that is added to the ledger. Smaller ones do not raise the default threshold.
const minRetainedVolume = 1 << 20

// week has the usual volumes of a service, as in [alert.Volumes]. The ledger has those of all nodes, so that a nightly
// backup is not unusual on a new one.
type week [7]alert.Day

var weekRules = ledger.Rules[week]{Merge: week.with, Until: week.until, Bytes: 1 << 20}

// with returns the later day, or else the higher volume, for each day of the week.
func (w week) with(o week) week {
	for i := range w {
		if cmp.Or(cmp.Compare(w[i].Day, o[i].Day), cmp.Compare(w[i].Most, o[i].Most)) < 0 {
			w[i] = o[i]
		}
	}
	return w
}

func (w week) until() time.Time {
	var last int64
	for _, d := range w {
		last = max(last, d.Day)
	}
	return time.Unix((last+int64(len(w)))*24*60*60, 0)
}

// exchangeLocked merges the volumes of a service with the ledger, to which it adds only days with a significant increase.
func (v *volumes) exchangeLocked(service string, past *alert.Volumes) {
	retained := v.retained.Get(service)
	var updates week
	for i, d := range past.Days {
		isLaterDay := d.Day > retained[i].Day
		hasGrown := d.Day == retained[i].Day && d.Most > retained[i].Most+retained[i].Most/10
		if d.Most >= minRetainedVolume && (isLaterDay || hasGrown) {
			updates[i] = d
		}
	}
	if updates != (week{}) {
		v.retained.Add(service, updates)
	}
	past.Days = retained.with(past.Days)
}
