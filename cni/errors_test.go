package cni

import (
	"context"
	"io"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// TestAddError checks that the advice mentions kubectl for a pod and systemctl for other containers.
func TestAddError(t *testing.T) {
	dialErr := &api.DialError{Socket: api.DefaultSocket, Err: unix.ENOENT}
	for pod, want := range map[bool]string{true: "kubectl get pod", false: "systemctl start bulkheadd"} {
		if e := addError(dialErr, &Config{}, pod); !strings.HasPrefix(e.Msg, "bulkheadd is unreachable") || !strings.Contains(e.Details, want) {
			t.Errorf("pod %v: %v", pod, e)
		}
	}
}

func TestAddErrorNamesTheSwitch(t *testing.T) {
	causes := []error{&api.DialError{Err: unix.ENOENT}, context.DeadlineExceeded, api.Errorf(api.NotReady, "starting"), io.EOF}
	for _, cause := range causes {
		for pod, want := range map[bool]string{true: "switch: kubectl bulkhead mode --all learn", false: "switch: bulkhead mode --all learn"} {
			if e := addError(cause, &Config{}, pod); strings.Count(e.Error(), want) != 1 {
				t.Errorf("%v, pod %t: got %v, want %q once", cause, pod, e, want)
			}
		}
	}
}
