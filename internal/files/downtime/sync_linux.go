package downtime

import "syscall"

// syncData makes a write wait for the disk, but not for the journal of the file system.
const syncData = syscall.O_DSYNC
