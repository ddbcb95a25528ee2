package command

import (
	"testing"
	"time"
)

func TestString(t *testing.T) {
	base := Protect().In("shop").Flag("--close")
	for _, tt := range []struct {
		command Command
		want    string
	}{
		{Command{}, ""},
		{Allow(Call{Client: "a/web", Server: "a/db", Port: 5432}), "bulkhead allow a/web a/db 5432"},
		{Deny(Call{"a/web", "*.example.com", "UDP", 80, 90, false}), "bulkhead deny a/web '*.example.com' UDP/80-90"},
		{AllowAlert("1f", "it's; true"), `bulkhead allow 1f 'it'\''s; true'`},
		{Adopt("a\nb"), `bulkhead adopt $'a\012b'`},
		{Delete("--all").Yes(), "bulkhead policy delete --yes -- --all"},
		{Undo(7).In("").Out(""), "bulkhead undo 7"},
		{Undo(1_798_948_570), "bulkhead undo 1798948570"},
		{Undo(1_798_948_500_123), "bulkhead undo 000123"},
		{UndoByNumber(1_798_948_500_123), "bulkhead undo 1798948500123"},
		{Trial(2*time.Hour, "a/web"), "bulkhead protect a/web --trial 2h"},
		{Trial(10 * time.Minute), "bulkhead protect --trial 10m"},
		{base.Yes(), "bulkhead protect -n shop --close --yes"},
		{base.Flag("--prune").Flag("--close"), "bulkhead protect -n shop --close --prune"},
	} {
		if got := tt.command.String(); got != tt.want {
			t.Errorf("got %s, want %s", got, tt.want)
		}
	}
}
