// Package kernels tests the real programs on kernels that lack features. Its tests turn features off on the running
// kernel; its scripts, which "make kernels" calls, boot Debian's kernels under QEMU.
package kernels
