package trafficcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/cli"
)

// bothReports returns the reports of a call through the Service port 80 to the port 8080.
func bothReports(at time.Time, client, atClient, atServer string) []api.Flow {
	egress := api.Flow{Time: at, Last: at, Direction: "egress", Client: client, ClientIP: "192.0.2.1", Server: "shop/front", Backend: "shop/db",
		ServerIP: "192.0.2.80", Protocol: "TCP", Port: 80, BackendPort: 8080, Verdict: atClient, Policies: "shop/out"}
	ingress := api.Flow{Time: at.Add(time.Millisecond), Last: at.Add(time.Millisecond), Direction: "ingress", Client: client, ClientIP: "192.0.2.1",
		Server: "shop/db", ServerWorkload: "shop/db-1", ServerIP: "192.0.2.2", Protocol: "TCP", Port: 8080, Verdict: atServer, Policies: "shop/in"}
	return []api.Flow{egress, ingress}
}

func TestFilterJudgesBothEnds(t *testing.T) {
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	var flows []api.Flow
	for i, c := range [][3]string{{"ok", "allow", "allow"}, {"warned", "allow", "alert"}, {"bad", "allow", "deny"}, {"worse", "alert", "deny"}} {
		flows = append(flows, bothReports(noon.Add(time.Duration(i)*time.Second), c[0], c[1], c[2])...)
	}

	for q, want := range map[api.RecordQuery]string{
		{Verdict: "allow"}:           "ok:allow ok:allow",
		{Verdict: "alert"}:           "warned:alert",
		{Verdict: "deny"}:            "bad:deny worse:deny",
		{Verdict: "deny", Port: 80}:  "bad:deny worse:deny",
		{Verdict: "allow", Port: 80}: "ok:allow",
		{Verdict: "deny", Port: 81}:  "",
		{Policy: "out"}:              "ok:allow warned:allow warned:alert bad:allow bad:deny worse:alert worse:deny",
	} {
		q.Kind = api.RecordCalls
		filter, err := (&app{&cli.Env{}}).newCallFilter(q, false)
		if err != nil {
			t.Fatal(err)
		}
		var listed, streamed []string
		for _, f := range filter.judgeAll(flows) {
			listed = append(listed, f.Client+":"+f.Verdict)
		}
		follow := func(_ context.Context, receive func(api.Flow) error) error {
			for _, f := range flows {
				_ = receive(f) // it fails only after the end of the stream
			}
			return io.EOF
		}
		err = filter.judgeStream(t.Context(), follow, 0, func(f api.Flow) error {
			streamed = append(streamed, f.Client+":"+f.Verdict)
			return nil
		})
		if strings.Join(listed, " ") != want || strings.Join(streamed, " ") != want || err != io.EOF {
			t.Errorf("%+v: the list has %q, the stream %q and %v; want %q", q, listed, streamed, err, want)
		}
	}
}

func TestStreamContinuesTheList(t *testing.T) {
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	flow := func(second int, port uint16) api.Flow {
		return api.Flow{Time: noon.Add(time.Duration(second) * time.Second), Port: port}
	}
	var got []string
	l := listedFlows{from: noon, last: map[sumKey]time.Time{}, show: func(f api.Flow) error {
		got = append(got, fmt.Sprintf("%d:%d", f.Time.Unix()-noon.Unix(), f.Port))
		return nil
	}}

	row := flow(-60, 80)
	row.Last = noon.Add(5 * time.Second)
	_ = l.showRows([]api.Flow{row}, true)
	for _, f := range []api.Flow{flow(-60, 80), flow(4, 81), flow(5, 80), flow(6, 80)} {
		_ = l.showNew(f)
	}
	if want := "-60:80 4:81 6:80"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestJoinComparesFewRows has one client that calls thousands of replicas at once, which is the worst case for a search.
func TestJoinComparesFewRows(t *testing.T) {
	const calls = 2000
	r := reportsOf(nil)
	for _, direction := range []string{"egress", "ingress"} {
		for i := range calls {
			f := api.Flow{Time: time.Unix(0, 0), Direction: direction, Client: "ops/scraper", Server: "shop/web", Protocol: "TCP", Port: 9100,
				ServerIP: fmt.Sprintf("2001:db8::%x", i), ServerWorkload: fmt.Sprint("shop/web-", i)}
			compared := 0
			for _, key := range keysOfOtherEnd(&f) {
				compared += len(r.index[key])
			}
			if compared > 1 {
				t.Fatalf("%s %d is compared with %d rows, want only its other end", direction, i, compared)
			}
			r.join(f)
		}
	}
	if len(r.rows) != calls {
		t.Errorf("got %d rows, want %d", len(r.rows), calls)
	}
}
