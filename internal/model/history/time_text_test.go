package history

import (
	"testing"
	"time"
)

var testNow = time.Date(2026, 1, 31, 3, 15, 0, 0, time.FixedZone("CET", 3600))

func wantTimes(t *testing.T, parse func(string, time.Time) (time.Time, error), cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		got, err := parse(text, testNow)
		if (err != nil) != (want == "") || (err == nil && got.In(testNow.Location()).Format("06-01-02 15:04") != want) {
			t.Errorf("%q: %v, %v; want %q", text, got, err, want)
		}
	}
}

func TestParseTime(t *testing.T) {
	wantTimes(t, ParseTime, map[string]string{
		"90m": "26-01-31 01:45", "7d": "26-01-24 03:15", "1d12h": "26-01-29 15:15", "2w": "26-01-17 03:15", "now": "26-01-31 03:15",
		"1 hour ago": "26-01-31 02:15", "5m ago": "26-01-31 03:10", "2 days 3 hours": "26-01-29 00:15", "30min": "26-01-31 02:45",
		"03:00": "26-01-31 03:00", "23:00:30": "26-01-30 23:00", "01:00 UTC": "26-01-31 02:00",
		"today": "26-01-31 00:00", "yesterday": "26-01-30 00:00", "yesterday 14:00": "26-01-30 14:00",
		"2026-01-05": "26-01-05 00:00", "2026-01-05 04:30": "26-01-05 04:30", "2026-01-05T04:30:00Z": "26-01-05 05:30",
		"2026-01-05 04:30:00 +0300": "26-01-05 02:30", "Dec 24 18:00": "25-12-24 18:00", "Feb 29 12:00": "24-02-29 12:00",
		"5 Sept, 10:00:00": "25-09-05 10:00", "1767225600": "26-01-01 01:00", "@1767225600.5": "26-01-01 01:00", "1767225600000": "26-01-01 01:00",
		"": "", "5": "", "-1h": "", "1d-1h": "", "25:00": "", "2026-02-30": "", "9999w2000000h": "", "03:00 ago": "", "03:00 PST": "", "1 month": "",
	})

	for since, want := range map[string]time.Duration{"02:30": time.Hour, "23:30": 4 * time.Hour, "2026-01-05T03:00": 30 * time.Minute} {
		start, _ := ParseTime(since, testNow)
		if end, err := ParseEnd("03:30", start, testNow); err != nil || end.Sub(start) != want {
			t.Errorf("%s to 03:30 ends at %v, %v", since, end, err)
		}
	}
}

func TestParseFuture(t *testing.T) {
	wantTimes(t, ParseFuture, map[string]string{
		"8h": "26-01-31 11:15", "7d": "26-02-07 03:15", "03:00": "26-02-01 03:00", "tomorrow": "26-02-01 00:00",
		"Jan 5 10:00": "27-01-05 10:00", "1 hour ago": "26-01-31 02:15",
	})
}

func TestPrintedTimesAreParsed(t *testing.T) {
	want := testNow.Add(-time.Hour)
	for _, layout := range []string{
		time.RFC3339Nano, time.DateTime, time.TimeOnly, time.Stamp, "2006-01-02T15:04:05", "2006-01-02 15:04:05 MST", "2006-01-02 15:04:05 (MST)",
		"2006-01-02 15:04 MST", "Jan _2 15:04", "Jan _2 15:04 MST", "15:04 MST", "15:04:05.000", "2 Jan, 15:04:05",
	} {
		if got, err := ParseTime(want.Format(layout), testNow); err != nil || !got.Equal(want) {
			t.Errorf("%s: %v, %v; want %v", want.Format(layout), got, err, want)
		}
	}
	for _, layout := range []string{"2006-01-02 15:04 UTC", "2006-01-02T15:04:05.000Z", "20060102T150405Z"} {
		if got, err := ParseTime(want.UTC().Format(layout), testNow); err != nil || !got.Equal(want) {
			t.Errorf("%s: %v, %v; want %v", want.UTC().Format(layout), got, err, want)
		}
	}
}
