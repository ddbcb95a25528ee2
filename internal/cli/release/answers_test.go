package release_test

import (
	"slices"
	"testing"

	"github.com/bulkhead-firewall/bulkhead/internal/cli/release"
)

func TestAnswerWithoutQuestionIsReported(t *testing.T) {
	next := deployment("web", "") + service("web", "type: NodePort, ports: [{port: 80}]")
	answers := map[string]string{
		"published:shop/web:TCP/80":        "nobody",
		"published:shop/web:TCP/81":        "outside",
		"declared:shop/web:shop/db:TCP/54": "unused",
	}
	got := check(t, next, wall, release.Options{Answers: answers}).Unasked
	if want := []string{"declared:shop/web:shop/db:TCP/54=unused", "published:shop/web:TCP/81=outside"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
