package cli

import "sync"

// Closing is locked while a command cleans up. The first signal does not cut that short.
var Closing sync.Mutex
