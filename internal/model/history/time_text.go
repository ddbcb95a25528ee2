package history

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// FormatTime formats a time in the local zone, in a form that ParseTime accepts.
func FormatTime(t time.Time) string { return t.Local().Format(time.DateTime) }

// ParseTime parses a time argument: a duration before now, a Unix time, or a date or clock time in any form that Bulkhead
// prints. A form without a year or a date is its latest occurrence, and one without a zone is in that of now.
func ParseTime(text string, now time.Time) (time.Time, error) { return parseTime(text, now, back) }

// ParseEnd is like ParseTime for the end of a period: a clock time is its first occurrence from start on.
func ParseEnd(text string, start, now time.Time) (time.Time, error) {
	rest, zone := cutZone(strings.TrimSpace(text), now)
	if t, ok := parseClock(rest, start.In(zone), ahead); ok && !start.IsZero() {
		return t, nil
	}
	return ParseTime(text, now)
}

// ParseFuture is like ParseTime, but a duration follows now, and so does a form without a year or a date.
func ParseFuture(text string, now time.Time) (time.Time, error) { return parseTime(text, now, ahead) }

// The directions in which an incomplete time is completed.
const (
	back  = -1
	ahead = 1
)

func parseTime(text string, now time.Time, direction int) (time.Time, error) {
	rest := strings.Join(strings.Fields(text), " ")
	if rest == "now" {
		return now, nil
	}
	rest, isAgo := strings.CutSuffix(rest, " ago")
	if d, ok := ParseDuration(rest); ok {
		if isAgo || direction == back {
			d = -d
		}
		return now.Add(d), nil
	}

	rest, zone := cutZone(rest, now)
	for _, parse := range []func(string, time.Time, int) (time.Time, bool){parseUnix, parseDate, parseDayOfYear, parseNamedDay, parseClock} {
		if t, ok := parse(rest, now.In(zone), direction); ok && !isAgo {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q: want a duration such as 90m or 7d, a time such as 03:00, or a date such as yesterday, 2026-01-31 or 2026-01-31T03:00", text)
}

var (
	daysAndRest = regexp.MustCompile(`^(\d{1,4})([dw])(.*)$`)
	unitWord    = regexp.MustCompile(`(\d) ?(sec|second|min|minute|hour|day|week)s?\b ?`)
	unixTime    = regexp.MustCompile(`^@?(\d{9,10})(?:\.?(\d{3})|\.(\d{1,9}))?$`)
)

// ParseDuration is like [time.ParseDuration] for a duration that is not negative. It also takes days and weeks, and units
// as words: 1d12h, 2 weeks.
func ParseDuration(text string) (time.Duration, bool) {
	text = unitWord.ReplaceAllStringFunc(text, func(match string) string {
		return match[:1] + strings.TrimSpace(match[1:])[:1]
	})
	days := 0
	if m := daysAndRest.FindStringSubmatch(text); m != nil {
		days, _ = strconv.Atoi(m[1]) // the pattern allows only a few digits
		if m[2] == "w" {
			days *= 7
		}
		text = cmp.Or(m[3], "0")
	}
	rest, err := time.ParseDuration(text)
	d := time.Duration(days)*24*time.Hour + rest
	return d, err == nil && rest >= 0 && d >= 0
}

// cutZone removes a zone that follows a space. Abbreviations are ambiguous, so it knows only those of UTC and of the zone of now.
func cutZone(text string, now time.Time) (rest string, zone *time.Location) {
	i := strings.LastIndexByte(text, ' ')
	if i < 0 {
		return text, now.Location()
	}
	rest, word := text[:i], strings.Trim(text[i+1:], "()")
	if word == "UTC" || word == "GMT" {
		return rest, time.UTC
	}
	for months := 0; months < 12; months += 3 { // with and without daylight saving time
		if name, offset := now.AddDate(0, -months, 0).Zone(); name == word {
			return rest, time.FixedZone(name, offset)
		}
	}
	if t, ok := parseAny(word, time.UTC, "-07:00", "-0700", "-07"); ok {
		return rest, t.Location()
	}
	return text, now.Location()
}

func parseAny(text string, zone *time.Location, layouts ...string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// parseUnix parses seconds or milliseconds. A shorter number is more likely a duration without its unit.
func parseUnix(text string, now time.Time, _ int) (time.Time, bool) {
	m := unixTime.FindStringSubmatch(text)
	if m == nil {
		return time.Time{}, false
	}
	seconds, _ := strconv.ParseInt(m[1], 10, 64) // the pattern limits the digits
	nanoseconds, _ := strconv.ParseInt((m[2] + m[3] + "000000000")[:9], 10, 64)
	return time.Unix(seconds, nanoseconds).In(now.Location()), true
}

func parseDate(text string, now time.Time, _ int) (time.Time, bool) {
	return parseAny(strings.Replace(text, " ", "T", 1), now.Location(),
		time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly, "20060102T150405Z07")
}

// parseDayOfYear parses the dates of tables and of the map, which have no year.
func parseDayOfYear(text string, now time.Time, direction int) (time.Time, bool) {
	text = strings.Replace(text, "Sept", "Sep", 1) // as browsers write it
	t, ok := parseAny(text, time.UTC, "Jan 2 15:04:05", "Jan 2 15:04", "Jan 2", "2 Jan, 15:04:05", "2 Jan 15:04:05")
	if !ok {
		return time.Time{}, false
	}
	for year := now.Year(); ; year += direction {
		at := time.Date(year, t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), now.Location())
		exists := time.Date(year, t.Month(), t.Day(), 0, 0, 0, 0, time.UTC).Day() == t.Day() // February 29 may not
		if exists && at.Compare(now) != -direction {
			return at, true
		}
	}
}

// parseNamedDay parses yesterday, today or tomorrow, with an optional clock time.
func parseNamedDay(text string, now time.Time, _ int) (time.Time, bool) {
	word, clock, _ := strings.Cut(text, " ")
	days, named := map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}[word]
	t, ok := clockTimeOn(cmp.Or(clock, "00:00"), now.AddDate(0, 0, days))
	return t, named && ok
}

// parseClock returns the nearest occurrence of a clock time in a direction.
func parseClock(text string, from time.Time, direction int) (time.Time, bool) {
	t, ok := clockTimeOn(text, from)
	if ok && t.Compare(from) == -direction {
		return clockTimeOn(text, from.AddDate(0, 0, direction))
	}
	return t, ok
}

func clockTimeOn(text string, day time.Time) (time.Time, bool) {
	t, ok := parseAny(text, time.UTC, "15:04", time.TimeOnly)
	return time.Date(day.Year(), day.Month(), day.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), day.Location()), ok
}
