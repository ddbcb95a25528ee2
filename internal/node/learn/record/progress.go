package record

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/internal/ordered"
)

// Progress is how far the history has come. Its times are zero before the first write.
type Progress struct {
	Born     time.Time // the start of the first daemon with this history; with the node's name, it identifies the history
	Began    time.Time // when that daemon began to record
	Written  time.Time // the files have all calls, changes and gaps up to then; zero before the first batch
	Stopped  bool      // they have all periods of protection too
	Revision uint64    // changes when a period of protection begins or ends
}

// Progress does no I/O.
func (r *Recorder) Progress() Progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progress
}

// publishProgress publishes how far the files are written. The caller holds ioLock.
// complete means that no row up to the end of the last batch is only in memory.
func (r *Recorder) publishProgress(complete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Born, r.progress.Began = r.born, r.began
	if complete {
		r.progress.Written, r.progress.Stopped = r.flushed, r.stopping
	}
}

// oldest returns the time from which the node has the rows of a kind. The caller holds ioLock.
func (r *Recorder) oldest(kind string) time.Time {
	stream := map[string]int{api.RecordCalls: callStream, api.RecordChanges: changeStream, api.RecordProtection: protectionStream}[kind]
	return ordered.Later(r.born, r.Streams[stream].RemovedUntil())
}
