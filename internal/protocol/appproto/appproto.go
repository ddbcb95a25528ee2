// Package appproto identifies the application protocol of a connection from the payload of one packet. See [Of].
//
// A packet from the middle of a connection is identified only if its format is unambiguous. Without an exact match the
// result is empty, because users see the name and a change of it raises an alert.
package appproto

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
)

// Protocol describes an application protocol.
type Protocol struct {
	Name       string // TLS, HTTP, HTTP/2, gRPC, DNS, Redis, PostgreSQL, MySQL, MongoDB, Kafka, AMQP or SSH
	ServerName string // the server name that a TLS client requested (SNI)
}

// Of identifies the protocol of a payload that the client or the server sent. It returns the zero value if no known
// protocol matches.
func Of(payload []byte, byClient bool) Protocol {
	if len(payload) < 4 {
		return Protocol{}
	}
	if p, ok := tlsOf(payload); ok {
		return p
	}
	for _, m := range matchers {
		if m.matches(payload, byClient) {
			return Protocol{Name: m.name}
		}
	}
	return Protocol{}
}

// matchers recognize the protocols other than TLS. The first match counts.
var matchers = []struct {
	name    string
	matches func(payload []byte, byClient bool) bool
}{
	{"SSH", ssh},
	{"gRPC", grpc},
	{"HTTP/2", http2Preface},
	{"HTTP", http1},
	{"Redis", redis},
	{"AMQP", amqp},
	{"PostgreSQL", postgres},
	{"MySQL", mysql},
	{"MongoDB", mongo},
	{"Kafka", kafka},
	{"DNS", dns},
}

// Same reports whether two names may refer to the same protocol. An empty name and TLS, whose content is unknown, match
// every name. All variants of HTTP match each other, because a server may serve them on one port.
func Same(a, b string) bool {
	if a == b || isUnknown(a) || isUnknown(b) {
		return true
	}
	return isHTTP(a) && isHTTP(b)
}

func isUnknown(name string) bool { return name == "" || name == "TLS" }

func isHTTP(name string) bool { return name == "HTTP" || name == "HTTP/2" || name == "gRPC" }

// ssh matches the version banner, or the list of algorithms that follows it (RFC 4253, 4.2 and 7.1).
func ssh(b []byte, _ bool) bool {
	if bytes.HasPrefix(b, []byte("SSH-")) {
		return true
	}
	const kexInit, minPadding, algorithmsAt = 20, 4, 22
	isKexInit := len(b) > algorithmsAt && b[5] == kexInit && b[4] >= minPadding
	return isKexInit && bytes.Contains(b[algorithmsAt:min(len(b), 512)], []byte("curve25519-sha256"))
}

// http1 matches a request line or a status line (RFC 9112, 3 and 4).
func http1(b []byte, byClient bool) bool {
	if !byClient {
		return bytes.HasPrefix(b, []byte("HTTP/1."))
	}
	method, _, found := bytes.Cut(b[:min(len(b), 8)], []byte(" "))
	return found && slices.Contains(httpMethods, string(method))
}

var httpMethods = []string{"GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "CONNECT", "TRACE"}

// redis matches a RESP request, which is an array of strings.
func redis(b []byte, byClient bool) bool {
	line, rest, found := bytes.Cut(b[:min(len(b), 32)], []byte("\r\n"))
	isArray := len(line) > 1 && line[0] == '*' && isDigits(line[1:])
	return byClient && found && isArray && bytes.HasPrefix(rest, []byte("$"))
}

func isDigits(b []byte) bool { return len(b) > 0 && len(bytes.Trim(b, "0123456789")) == 0 }

// amqp matches the protocol header of AMQP 0-9-1 and 1.0, or complete frames of 0-9-1.
func amqp(b []byte, _ bool) bool {
	if bytes.HasPrefix(b, []byte("AMQP")) {
		return true
	}
	const end = 0xce // a frame has a type (1 byte), a channel (2), a size (4), its payload and this byte
	for frames := 0; ; frames++ {
		if len(b) == 0 {
			return frames > 0
		}
		if len(b) < 8 || b[0] == 0 || b[0] > 8 {
			return false
		}
		size := int64(binary.BigEndian.Uint32(b[3:]))
		if int64(len(b)) < 8+size || b[7+size] != end {
			return false
		}
		b = b[8+size:]
	}
}

// postgres matches a startup message, or a sequence of complete messages that each start with a type letter and a
// length.
func postgres(b []byte, byClient bool) bool {
	if len(b) >= 8 && int64(binary.BigEndian.Uint32(b)) == int64(len(b)) {
		code := binary.BigEndian.Uint32(b[4:])
		major := code >> 16
		minor := code & 0xffff
		isRequest := major == 1234 && minor >= 5678 && minor <= 5680 // for cancellation, TLS or GSSAPI encryption
		return byClient && (major == 3 || isRequest)
	}
	letters := "RSKZTDCEINAGH123nstv"
	if byClient {
		letters = "QPBEDSXpCHFcdf"
	}
	for messages := 0; ; messages++ {
		if len(b) == 0 {
			return messages > 0
		}
		if len(b) < 5 || !strings.ContainsRune(letters, rune(b[0])) {
			return false
		}
		size := int64(binary.BigEndian.Uint32(b[1:]))
		if size < 4 || int64(len(b)) < 1+size {
			return false
		}
		b = b[1+size:]
	}
}

// mysql matches one complete packet: the server's greeting with its version, a client's statement as text, or the
// execution of a prepared statement.
func mysql(b []byte, byClient bool) bool {
	if len(b) < 10 {
		return false
	}
	length := int(b[0]) | int(b[1])<<8 | int(b[2])<<16
	if sequence := b[3]; length != len(b)-4 || sequence != 0 {
		return false
	}
	const greeting, query, prepare, execute = 10, 3, 22, 23
	if byClient && b[4] == execute {
		return len(b) >= 14 && binary.LittleEndian.Uint32(b[10:]) == 1 // the iteration count is always 1
	}
	if byClient {
		unprintable := func(r rune) bool { return r < ' ' || r > '~' }
		return (b[4] == query || b[4] == prepare) && !bytes.ContainsFunc(b[5:10], unprintable)
	}
	version, _, found := bytes.Cut(b[5:], []byte{0})
	isVersion := len(version) > 2 && isDigits(version[:1]) && bytes.ContainsRune(version, '.')
	return b[4] == greeting && found && isVersion
}

// mongo matches a message whose header has the right length and an operation code that is still in use.
func mongo(b []byte, _ bool) bool {
	if len(b) < 20 || int64(binary.LittleEndian.Uint32(b)) != int64(len(b)) {
		return false
	}
	const opReply, opQuery, opCompressed, opMsg = 1, 2004, 2012, 2013
	return slices.Contains([]uint32{opReply, opQuery, opCompressed, opMsg}, binary.LittleEndian.Uint32(b[12:]))
}

// kafka matches a complete request that includes a client ID.
func kafka(b []byte, byClient bool) bool {
	if !byClient || len(b) < 14 || int64(binary.BigEndian.Uint32(b)) != int64(len(b)-4) {
		return false
	}
	key := binary.BigEndian.Uint16(b[4:])
	version := binary.BigEndian.Uint16(b[6:])
	if key >= 100 || version >= 30 { // implausible for an API key and its version
		return false
	}
	idLength := int(binary.BigEndian.Uint16(b[12:]))
	if idLength == 0 || 14+idLength > len(b) {
		return false
	}
	clientID := b[14 : 14+idLength]
	return !bytes.ContainsFunc(clientID, func(r rune) bool { return r <= ' ' || r > '~' })
}
