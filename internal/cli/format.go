package cli

import "time"

// Date formats a time in the user's time zone.
func Date(t time.Time) string { return t.Local().Format("Jan _2 15:04:05") }

// Since is like [Age], but returns "" if t is nil.
func Since(t *time.Time) string {
	if t == nil {
		return ""
	}
	return Age(*t)
}

// Until formats the time remaining until t in a suitable unit, or returns "" if t is nil.
func Until(t *time.Time) string {
	if t == nil {
		return ""
	}
	// Age formats a time in the past, so mirror t around now.
	now := time.Now()
	return "in " + Age(now.Add(now.Sub(*t)))
}

// Millis formats a number of seconds as a duration, rounded to milliseconds.
func Millis(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond).String()
}

// PortWithApp formats a port with its application protocol, if known, as in "TCP/5432 (PostgreSQL)".
func PortWithApp(protocol string, port uint16, app string) string {
	if app == "" {
		return PortOf(protocol, port)
	}
	return PortOf(protocol, port) + " (" + app + ")"
}
