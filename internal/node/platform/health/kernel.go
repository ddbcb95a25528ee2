package health

import "golang.org/x/sys/unix"

// KernelRelease returns the release of the running kernel.
func KernelRelease() string {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return "unknown"
	}
	return unix.ByteSliceToString(u.Release[:])
}
