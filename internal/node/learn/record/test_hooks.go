package record

// Flush writes the queued rows, and with endBatch the calls.
func (r *Recorder) Flush(endBatch bool) {
	r.pollWorkloads()
	r.withTurn(func() { r.write(endBatch) })
}

// Stop is the end of Run.
func (r *Recorder) Stop() { r.withTurn(r.stop) }

// WhileDiskHangs calls do as if a write did not return.
func (r *Recorder) WhileDiskHangs(do func()) { r.withTurn(do) }
