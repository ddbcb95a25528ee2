package usage

import (
	"time"

	"github.com/bulkhead-firewall/bulkhead/internal/kernel/sockdiag"
	"github.com/bulkhead-firewall/bulkhead/internal/node/enforce/procinfo"
)

// bulkBytes is the traffic in one interval from which the open connections of a workload are listed.
const bulkBytes = 1 << 20

// Volume is the traffic of a workload in one interval.
type Volume struct {
	From, To  time.Time           // From is zero if Sent is not known
	Sent      uint64              // bytes, as counted by the host interfaces
	Transfers []sockdiag.Transfer // the large TCP connections
	Answered  []sockdiag.Socket   // the TCP connections that were established, and closed in the interval
}

// sent has the byte counters of a workload at the last reading.
type sent struct {
	bytes, received uint64
	at              time.Time
}

// Begin starts the first interval. It needs no open namespace.
func (m *Meter) Begin() {
	switch {
	case m.scope.Adopted():
		m.readVolume()
	case m.scope.Record().StartSeen:
		m.sent.at = time.Now() // nothing has been sent yet
	}
}

// readVolume reports the traffic since the last reading.
func (m *Meter) readVolume() {
	links := m.scope.Host.Links()
	if links == nil || !links.At.After(m.sent.at) {
		return
	}
	before := m.sent
	now := sent{at: links.At}
	for _, i := range m.scope.Record().Interfaces {
		// The host end receives what the workload sends.
		now.bytes += links.Of[i.HostIndex].Received
		now.received += links.Of[i.HostIndex].Sent
	}
	m.sent = now
	if !before.at.IsZero() && now.bytes >= before.bytes {
		bulk := now.bytes+now.received >= before.bytes+before.received+bulkBytes
		v := m.readTransfers(bulk)
		v.From = before.at
		v.To = now.at
		v.Sent = now.bytes - before.bytes
		m.sink.Sent(v)
	}
}

// openTransfers starts measuring connections. Without it, edges count only the bytes of first packets.
func (m *Meter) openTransfers() {
	var err error
	if m.transfers, err = procinfo.OpenTransfers(m.scope.Record().NetNS); err != nil {
		m.scope.Log().Debug("transfers not measured", "err", err)
	}
	// The first reading is discarded. For an adopted workload it includes the open connections, because the previous
	// daemon has already counted their traffic so far.
	m.readTransfers(m.scope.Adopted())
}

// readTransfers returns a Volume with only the connections.
func (m *Meter) readTransfers(listOpen bool) (v Volume) {
	if m.transfers == nil {
		return v
	}
	var err error
	if v.Transfers, v.Answered, err = m.transfers.Read(listOpen); err != nil {
		m.scope.Log().Debug("transfers not read", "err", err)
	}
	return v
}
