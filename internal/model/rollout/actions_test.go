package rollout

import (
	"os"
	"regexp"
	"testing"
)

func TestEveryActionIsDefined(t *testing.T) {
	source, err := os.ReadFile("report.go")
	declared := regexp.MustCompile(`Action = "(.*?)"`).FindAllStringSubmatch(string(source), -1)
	if len(declared) < len(actions) {
		t.Fatalf("got %d constants and the error %v, want at least %d", len(declared), err, len(actions))
	}
	for _, action := range declared {
		if actions[Action(action[1])].intends == nil {
			t.Errorf("the action %s declares no intent", action[1])
		}
	}
}
