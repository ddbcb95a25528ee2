package alert

import (
	"testing"
	"time"
)

func TestNewTargetIsSentPromptly(t *testing.T) {
	f := newTestFolder()
	first := f.see(time.Minute, sample("shop/web", "shop/cart", 80))
	if sent := f.see(10*time.Second, sample("shop/web", "shop/cart", 81)); len(sent) != 0 {
		t.Errorf("another port of the same server: sent %s", short(sent))
	}
	var sent []Alert
	for range 10 { // retries must not postpone the notification
		sent = append(sent, f.see(300*time.Millisecond, sample("shop/web", "bank/db", 5432), sample("shop/web", "bank/vault", 8200))...)
	}
	if len(first) != 1 || len(sent) != 1 || sent[0].ID != first[0].ID || len(f.List()) != 1 {
		t.Errorf("sent %s and then %s; want one update of the same alert", short(first), short(sent))
	}
}

func TestMuteOutlastsSilence(t *testing.T) {
	const week = 7 * 24 * time.Hour
	f := newTestFolder()
	f.Keys = 2
	job := sample("shop/report", "shop/db", 5432)
	f.Mute(f.see(time.Minute, job)[0].ID, f.now.Add(30*24*time.Hour))
	for n := 1; n <= 5; n++ {
		f.see(time.Minute, sample("shop/a", "shop/db", 80), sample("shop/b", "shop/db", 80)) // fills the list
		f.forward(week)
		if sent := f.see(time.Minute, job); (len(sent) > 0) != (n == 5) {
			t.Errorf("week %d: sent %q", n, short(sent))
		}
	}
}
