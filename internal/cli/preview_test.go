package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/api"
)

func previewText(p api.Preview) string {
	var out strings.Builder
	PrintPreview(NewView(&out, Platform{}, true), p)
	return out.String()
}

func TestPreviewNamesOutsideServer(t *testing.T) {
	edge := api.Edge{Client: "shop/pay", Server: "203.0.113.10", Protocol: "TCP", Port: 443, Count: 2, Names: []string{"pay.example"}}
	got := previewText(api.Preview{Breaks: []api.PreviewRow{{Edge: edge}}})
	if want := "breaks  shop/pay → pay.example TCP/443 (at 203.0.113.10, seen 2 times)\n"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want it to begin with %q", got, want)
	}
}

func TestSeenTextOfSharedCounts(t *testing.T) {
	row := api.PreviewRow{Edge: api.Edge{Client: "198.51.100.8", Count: 9}, SharedCounts: true}
	if got, want := seenText(EdgeOfRow(&row)), "all outside clients together: seen 9 times"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLongPreview(t *testing.T) {
	var p api.Preview
	for i := range LongReport + 2 {
		edge := api.Edge{Client: fmt.Sprint("shop/app-", i), Server: []string{"shop/db", "shop/cache"}[i%2], Protocol: "TCP", Port: 80}
		p.Breaks = append(p.Breaks, api.PreviewRow{Edge: edge})
	}
	got := previewText(p)
	if !strings.HasPrefix(got, "22 observed calls would break") || strings.LastIndex(got, "shop/cache") > strings.Index(got, "shop/db") {
		t.Errorf("got\n%s\nwant the totals first, and the edges of each server together", got)
	}
}

func TestBriefPreviewLimitsOnlyOpenedCalls(t *testing.T) {
	var p api.Preview
	for i := range LongReport + 2 {
		row := api.PreviewRow{Edge: api.Edge{Client: fmt.Sprint("shop/app-", i), Server: "shop/db", Protocol: "TCP", Port: 80}}
		p.Breaks, p.Opens = append(p.Breaks, row), append(p.Opens, row)
	}
	for brief, opens := range map[bool]int{true: LongReport, false: len(p.Opens)} {
		var out strings.Builder
		PrintPreview(NewView(&out, Platform{}, !brief), p)

		got := out.String()
		if strings.Count(got, "\nbreaks ") != len(p.Breaks) || strings.Count(got, "\nopens ") != opens || strings.Contains(got, "--details") != brief {
			t.Errorf("brief is %t: want all breaks, %d opened calls, and a hint only if some are omitted:\n%s", brief, opens, got)
		}
	}
}
