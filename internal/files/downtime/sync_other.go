//go:build !linux

package downtime

import "os"

const syncData = os.O_SYNC
