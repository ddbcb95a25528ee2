package netns

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Scratch creates an empty network namespace that has no path. The kernel deletes it when the returned file and
// all sockets opened in it are closed.
func Scratch() (scratch *os.File, err error) {
	// Enter provides a locked thread and returns it to its own namespace afterwards.
	err = Enter(OwnPath, func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		scratch, err = Open(OwnPath)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	return scratch, nil
}
