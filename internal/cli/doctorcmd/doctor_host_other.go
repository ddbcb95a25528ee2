//go:build !linux

package doctorcmd

import "context"

const defaultHooksDir = ""

// host checks nothing: the daemon only runs on Linux.
func (d *doctor) host(context.Context, string, string) {}
