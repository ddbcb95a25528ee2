package install

import (
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// ownProgram returns the read-only content of the running executable. The file is mapped instead of read, so that the
// watcher can compare it with the installed copy without allocating memory. The kernel refuses writes to a running
// executable.
var ownProgram = sync.OnceValues(func() ([]byte, error) {
	f, err := os.Open("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_PRIVATE)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", f.Name(), err)
	}
	return data, nil
})
