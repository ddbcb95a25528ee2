package protect

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
)

// TestEveryKindOfCommand runs an example of each kind of printed command through a shell, against a real daemon. The
// plugin repeats the user's --namespace in the commands that it prints, so they must also work with that of a bystander.
func TestEveryKindOfCommand(t *testing.T) {
	for name, namespace := range map[string]string{"plain": "", "other namespace": "other"} {
		t.Run(name, func(t *testing.T) { runEveryKind(newShop(t, "learn"), namespace) })
	}
}

func runEveryKind(s *shop, namespace string) {
	s.enforce("-n shop")
	s.expect("web db 80 deny")
	s.await("bulkhead alerts -o json", "bulkhead allow ")
	s.await("bulkhead review", "shop/db TCP/80")
	id := regexp.MustCompile(`bulkhead allow (\w+)`).FindStringSubmatch(s.run(0, "bulkhead alerts -o json"))[1]
	call := command.Call{Client: "shop/web", Server: "shop/db", Protocol: "TCP", Port: 80}
	s.run(0, `echo '{apiVersion: bulkhead.dev/v1alpha1, kind: Policy, metadata: {name: extra, namespace: shop},
		spec: {mode: shadow, podSelector: {}}}' > "it's mine.yaml"`)

	covered := map[command.Kind]bool{}
	for _, tt := range []struct {
		command command.Command
		code    int
		want    string
	}{
		{command.Alerts(), 0, ""},
		{command.ShowAlert(id), 0, "shop/db"},
		{command.Review("shop/web"), 0, "shop/db TCP/80"},
		{command.Flows("shop/web"), 0, "shop/db"},
		{command.Generate("shop/web"), 0, "name: web"},
		{command.Refuse(call), 0, "refused"},
		{command.DenyAlert(id, "shop/db:TCP/80"), 0, "The denial is recorded"},
		{command.AllowAlert(id, "shop/db:TCP/80"), 0, "allowed"},
		{command.Quarantine(id).Yes(), 0, "In quarantine: shop/web-1"},
		{command.Release(id).Yes(), 0, "Released: shop/web-1"},
		{command.AckAlert(id), 0, id},
		{command.Deny(call), 0, "No longer allowed"},
		{command.Explain(call), 3, "shop/db"},
		{command.Allow(call), 0, "allowed"},
		{command.Explain(call), 0, "shop/db"},
		{command.Exposure("shop/db"), 0, "shop/web (TCP/80)"},
		{command.Undo(2), 0, "Change 2 is undone"},
		{command.Apply("it's mine.yaml"), 0, "created"},
		{command.Shadow("Policy/shop/extra"), 0, "shop/extra"},
		{command.Delete("shop/extra").Yes(), 0, "removed"},
		{command.Trial(time.Hour, "shop/web").Yes(), 0, "Done."},
		{command.Protect("shop/db"), 4, "shop/db"},
		{command.Mode("shop/web", "learn"), 0, "learn"},
		{command.ForgetFlows("shop/web").Yes(), 0, "removed"},
		{command.ForgetNodeHelp(), 0, "lose their identity"},
		{command.KeysHelp(), 0, "cluster keys"},

		// The lab has one node and no unprotected container, so the daemon's refusal shows that the name arrived.
		{command.Adopt("shop/gone"), 1, "shop/gone"},
		{command.Doctor("gone"), 1, "gone"},
		{command.ForgetNode("gone").Yes(), 1, "cluster"},
	} {
		line := tt.command.In(namespace).String()
		if namespace != "" && kindOf(line) == kindOf(command.Undo(2).String()) { // a number names no namespace, so -n limits it
			if out, code := s.try(line); code != 3 || !strings.Contains(out, "outside of "+namespace) {
				s.t.Errorf("$ %s\n%s\ngot exit code %d, want 3 and a refusal", line, out, code)
			}
			line = tt.command.String()
		}
		if out, code := s.try(line); code != tt.code || !strings.Contains(out, tt.want) {
			s.t.Errorf("$ %s\n%s\ngot exit code %d, want %d and %q", line, out, code, tt.code, tt.want)
		}
		covered[kindOf(line)] = true
	}
	for _, kind := range command.Kinds {
		if !covered[kind] {
			s.t.Errorf("no example of the kind %q", kind)
		}
	}
}

// kindOf returns the longest kind that a command line begins with.
func kindOf(line string) (longest command.Kind) {
	for _, kind := range command.Kinds {
		if strings.HasPrefix(line+" ", "bulkhead "+string(kind)+" ") {
			longest = max(longest, kind)
		}
	}
	return longest
}
