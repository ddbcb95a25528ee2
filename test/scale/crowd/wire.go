package crowd

import (
	"bytes"
	"crypto/cipher"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// The types of memberlist's messages.
const (
	pingMsg     = 0
	ackMsg      = 2
	deadMsg     = 5
	pushPullMsg = 6
	compoundMsg = 7
	userMsg     = 8
	encryptMsg  = 10
	checksumMsg = 12
	labelMsg    = 244
)

const encryptionVersion = 1

// wire speaks the encrypted protocol of memberlist with the daemon. An instance of that library for each member would cost
// the square of their number.
type wire struct {
	daemon netip.AddrPort
	label  []byte
	aead   cipher.AEAD
	udp    *net.UDPConn

	// Sent counts the bytes to the daemon, without the headers of UDP and TCP.
	Sent atomic.Int64
}

func pack(kind byte, values ...any) []byte {
	out := bytes.NewBuffer([]byte{kind})
	encoder := codec.NewEncoder(out, &codec.MsgpackHandle{})
	for _, v := range values {
		encoder.MustEncode(v)
	}
	return out.Bytes()
}

// unpack decodes one value, and returns the bytes after it.
func unpack(data []byte, into any) []byte {
	r := bytes.NewReader(data)
	check(codec.NewDecoder(r, &codec.MsgpackHandle{}).Decode(into))
	return data[len(data)-r.Len():]
}

func (w *wire) labelHeader() []byte { return append([]byte{labelMsg, byte(len(w.label))}, w.label...) }

func (w *wire) sendPacket(message []byte) {
	packet := w.aead.Seal(append(w.labelHeader(), encryptionVersion), nil, message, w.label)
	w.Sent.Add(int64(must(w.udp.WriteToUDPAddrPort(packet, w.daemon))))
}

func (w *wire) readPacket(buffer []byte) []byte {
	sealed := buffer[len(w.labelHeader())+1 : must(w.udp.Read(buffer))]
	return must(w.aead.Open(nil, nil, sealed, w.label))
}

// sendStream sends a message on a new connection. Like a real member, it loses the message after an error.
func (w *wire) sendStream(message []byte) {
	if conn, err := net.DialTCP("tcp4", nil, net.TCPAddrFromAddrPort(w.daemon)); err == nil {
		defer conn.Close()
		w.writeStream(conn, w.labelHeader(), message)
	}
}

func (w *wire) writeStream(conn net.Conn, prefix, message []byte) {
	header := binary.BigEndian.AppendUint32([]byte{encryptMsg}, uint32(1+len(message)+w.aead.Overhead()))
	n, _ := conn.Write(w.aead.Seal(slices.Concat(prefix, header, []byte{encryptionVersion}), nil, message, slices.Concat(header, w.label)))
	w.Sent.Add(int64(n))
}

// readStream reads the message of a connection that the daemon has opened.
func (w *wire) readStream(conn net.Conn) ([]byte, error) {
	const headerBytes = 5
	start := make([]byte, len(w.labelHeader())+headerBytes)
	if _, err := io.ReadFull(conn, start); err != nil {
		return nil, err
	}
	header := start[len(start)-headerBytes:]
	sealed := make([]byte, binary.BigEndian.Uint32(header[1:]))
	if _, err := io.ReadFull(conn, sealed); err != nil {
		return nil, err
	}
	return w.aead.Open(nil, nil, sealed[1:], slices.Concat(header, w.label))
}
