// Package aligned schedules periodic tasks at common instants, because a wakeup costs more than most of the tasks.
package aligned

import "time"

var began = time.Now()

// Tick fires at the next whole multiple of an interval since the process began.
func Tick(interval time.Duration) <-chan time.Time {
	return time.After(interval - time.Since(began)%interval)
}
