package policy

import (
	"strings"
	"testing"
)

func TestTypedListWithoutAPIVersion(t *testing.T) {
	const item = "{metadata: {name: cart}, spec: {podSelector: {}}}"
	_, err := ParseAmong("list.yaml", []byte("kind: NetworkPolicyList\nitems:\n- "+item+"\n"))
	if want := "list.yaml:3:3: apiVersion is missing"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
