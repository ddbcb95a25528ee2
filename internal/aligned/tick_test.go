package aligned

import (
	"testing"
	"testing/synctest"
	"time"
)

// Whoever waits for a second wakes with those who wait for a tenth.
func TestTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began = time.Now()
		time.Sleep(330 * time.Millisecond)
		for _, every := range []time.Duration{100 * time.Millisecond, 200 * time.Millisecond, time.Second, time.Second} {
			<-Tick(every)
			if late := time.Since(began) % every; late != 0 {
				t.Errorf("every %v: %v late", every, late)
			}
		}
		if now := time.Since(began); now != 2*time.Second {
			t.Errorf("at %v, want 2s", now)
		}
	})
}
