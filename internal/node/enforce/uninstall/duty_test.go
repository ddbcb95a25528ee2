package uninstall

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// deletedAt is a DaemonSet. Without permissions, only its watch answers, and so only after the deletion.
type deletedAt struct {
	time.Time
	refused bool
}

const queryTime = 100 * time.Millisecond

func (d deletedAt) Removed(context.Context) (bool, error) {
	deleted := !time.Now().Before(d.Time)
	time.Sleep(queryTime)
	if !deleted && d.refused {
		return false, errors.New("refused")
	}
	return deleted, nil
}

// TestLastProcessCleansUp deletes the two DaemonSets in each order, and restarts their pods.
func TestLastProcessCleansUp(t *testing.T) {
	const (
		s     = time.Second
		never = 24 * time.Hour
	)
	for name, tt := range map[string]struct {
		daemons, holders    time.Duration // when the DaemonSets are deleted
		holderEnds          time.Duration
		standbyEnds         time.Duration // negative if the daemon's pod is missing
		want                string        // the process that cleans up
		holderExitsPromptly bool
	}{
		"daemons first":                  {0, time.Hour, time.Hour, 0, "holder", true},
		"holders first":                  {3 * s, 0, 0, 3 * s, "standby", true},
		"holders long before":            {time.Hour, 0, 0, time.Hour, "standby", true},
		"daemons during the last query":  {queryTime / 4, 0, 0, queryTime / 2, "holder", true},
		"holders first, no daemon pod":   {10 * s, 0, 0, -1, "holder", false},
		"only holders, no daemon pod":    {never, 0, 0, -1, "", false},
		"holder restarts":                {never, never, 0, time.Hour, "", true},
		"holder restarts, no daemon":     {never, never, 0, -1, "", true},
		"node shuts down":                {never, never, s, 0, "", true},
		"daemon restarts without holder": {never, 0, 0, time.Hour, "", true},
	} {
		for _, refused := range []bool{false, true} {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				begin := time.Now()
				daemons, holders := deletedAt{begin.Add(tt.daemons), refused}, deletedAt{begin.Add(tt.holders), refused}
				cleaned := make(chan string, 2)
				var processes sync.WaitGroup
				start := func(name string, ends time.Duration, end func(duty) (bool, error)) {
					d, err := openDuty(dir)
					if err = errors.Join(err, d.take()); err != nil {
						t.Fatal(err)
					}
					processes.Go(func() {
						defer d.close()
						time.Sleep(ends)
						if removed, _ := end(d); removed {
							cleaned <- name
						}
					})
				}

				var took time.Duration
				if tt.standbyEnds >= 0 {
					start("standby", tt.standbyEnds+time.Millisecond, func(d duty) (bool, error) { return d.endStandby(t.Context(), daemons) })
				}
				start("holder", tt.holderEnds+time.Millisecond, func(d duty) (bool, error) {
					defer func(signaled time.Time) { took = time.Since(signaled) }(time.Now())
					return d.endHolder(t.Context(), daemons, holders)
				})
				processes.Wait()
				close(cleaned)

				if got := <-cleaned + <-cleaned; got != tt.want {
					t.Errorf("%s, refused %t: %q cleans up, want %q", name, refused, got, tt.want)
				}
				if took > daemonSetEnd+2*s || tt.holderExitsPromptly && !refused && took > s {
					t.Errorf("%s, refused %t: the holder's pod takes %v to end", name, refused, took)
				}
			})
		}
	}
}
