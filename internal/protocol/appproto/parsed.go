package appproto

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// tlsOf matches a record of TLS 1.0 to 1.3, and reads the server name from a ClientHello.
func tlsOf(b []byte) (Protocol, bool) {
	const handshake, data, hello = 22, 23, 1
	if len(b) < 6 {
		return Protocol{}, false
	}
	knownType := b[0] == handshake || b[0] == data
	knownVersion := b[1] == 3 && b[2] <= 4
	if !knownType || !knownVersion {
		return Protocol{}, false
	}
	p := Protocol{Name: "TLS"}
	if b[0] == handshake && b[5] == hello {
		p.ServerName = serverName(b)
	}
	return p, true
}

// serverName returns the SNI of a ClientHello, or "".
func serverName(b []byte) (name string) {
	config := &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		name = h.ServerName
		return nil, errors.New("read")
	}}
	_ = tls.Server(packet{bytes.NewReader(b)}, config).Handshake() // stops after the ClientHello, or at the end of the packet
	return name
}

// packet is a [net.Conn] that reads one packet and discards all writes.
type packet struct{ io.Reader }

func (packet) Write(b []byte) (int, error)      { return len(b), nil }
func (packet) Close() error                     { return nil }
func (packet) LocalAddr() net.Addr              { return nil }
func (packet) RemoteAddr() net.Addr             { return nil }
func (packet) SetDeadline(time.Time) error      { return nil }
func (packet) SetReadDeadline(time.Time) error  { return nil }
func (packet) SetWriteDeadline(time.Time) error { return nil }

func http2Preface(b []byte, byClient bool) bool {
	return byClient && bytes.HasPrefix(b, []byte("PRI * HTTP/2.0\r\n"))
}

// grpc matches HTTP/2 frames that have the gRPC content type, as in the first request and response of a connection, or
// that carry one length-prefixed gRPC message.
func grpc(b []byte, _ bool) bool {
	frames := http2.NewFramer(io.Discard, bytes.NewReader(bytes.TrimPrefix(b, []byte(http2.ClientPreface))))
	frames.SetMaxReadFrameSize(1 << 14)
	for {
		f, err := frames.ReadFrame()
		if err != nil {
			return false
		}
		if d, ok := f.(*http2.DataFrame); ok && len(d.Data()) >= 5 {
			compressedFlag := d.Data()[0]
			length := int(binary.BigEndian.Uint32(d.Data()[1:]))
			return compressedFlag <= 1 && length == len(d.Data())-5
		}
		if h, ok := f.(*http2.HeadersFrame); ok && hasGRPCContentType(h) {
			return true
		}
	}
}

func hasGRPCContentType(frame *http2.HeadersFrame) (found bool) {
	decoder := hpack.NewDecoder(4096, func(h hpack.HeaderField) {
		if h.Name == "content-type" && strings.HasPrefix(h.Value, "application/grpc") {
			found = true
		}
	})
	_, _ = decoder.Write(frame.HeaderBlockFragment()) // fields that were decoded before an error still count
	return found
}

// dns matches a message with exactly one question, with or without the length prefix of DNS over TCP.
func dns(b []byte, _ bool) bool {
	if n := int(b[0])<<8 | int(b[1]); n == len(b)-2 {
		b = b[2:]
	}
	var p dnsmessage.Parser
	h, err := p.Start(b)
	if err != nil || h.OpCode != 0 {
		return false
	}
	q, err := p.Question()
	if err != nil || q.Class != dnsmessage.ClassINET || !strings.HasSuffix(q.Name.String(), ".") {
		return false
	}
	_, err = p.Question()
	return errors.Is(err, dnsmessage.ErrSectionDone)
}
