package gossip

import "time"

// These constants set how fast changes spread. `make bench-cluster` measures their cost.
const (
	// Interval is how often a node sends its queued broadcasts.
	Interval = 50 * time.Millisecond
	// Fanout is the number of nodes that it sends them to.
	Fanout = 3
	// Full is how many times a node forwards a complete change. After that it sends only an announcement, Brief times
	// in a cluster of up to 9 nodes and twice as often in a larger one; see [Queue]. A node misses a change with a
	// probability of about e^-n, where n is the total number of transmissions.
	Full, Brief = 6, 6
	// Exchange is the average interval at which a node compares its state with another's.
	Exchange = 4 * time.Second
	// repeatWindow is how long a change is included in later broadcasts of its node state. A node that still lacks it gets
	// it by anti-entropy.
	repeatWindow = 2 * time.Second
)
