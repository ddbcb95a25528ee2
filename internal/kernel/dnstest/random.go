package dnstest

import (
	"encoding/binary"
	"math/rand/v2"
)

// Option returns an EDNS option (RFC 6891, 6.1.2).
func Option(code uint16, data ...byte) []byte {
	return append(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, code), uint16(len(data))), data...)
}

// WithOptions returns a query without additional records, extended by an OPT record.
func WithOptions(query, options []byte) []byte {
	q := append(append([]byte(nil), query...), 0, 0, 41, 4, 208, 0, 0, 0, 0)
	q[11]++
	return append(binary.BigEndian.AppendUint16(q, uint16(len(options))), options...)
}

// RandomQuery returns a legal query for a name, with a random ID, flags, type, class and additional records. It adds
// options only up to a size.
func RandomQuery(r *rand.Rand, name string, maxSize int) []byte {
	pick := func(list ...byte) byte { return list[r.IntN(len(list))] }
	q := Query(name, false)
	binary.BigEndian.PutUint16(q, uint16(r.Uint32()))
	q[2], q[3] = pick(1, 1, 1, 0), pick(0, 0, 0x20, 0x10)
	copy(q[len(q)-4:], []byte{pick(0, 0, 0, 1), pick(1, 1, 28, 33, 16, 65, 255), 0, pick(1, 1, 1, 3, 255)})

	const optSize = 11
	if r.IntN(5) > 0 && len(q)+optSize <= maxSize {
		var options []byte
		for range r.IntN(5) {
			if o := randomOption(r); len(q)+optSize+len(options)+len(o) <= maxSize {
				options = append(options, o...)
			}
		}
		q = WithOptions(q, options)
	}
	if tsig := signature(r); r.IntN(10) == 0 && len(q)+len(tsig) <= maxSize {
		q = append(q, tsig...)
		q[11]++
	}
	return q
}

func randomOption(r *rand.Rand) []byte {
	switch r.IntN(8) {
	case 0: // a client cookie
		return Option(10, randomBytes(r, 8)...)
	case 1: // with a server cookie in the layout of RFC 9018
		cookie := append(randomBytes(r, 7), byte(r.IntN(2)), 1, 0, 0, 0)
		cookie = binary.BigEndian.AppendUint32(cookie, 1_700_000_000+r.Uint32N(1<<29))
		return Option(10, append(cookie, randomBytes(r, 8)...)...)
	case 2: // a client subnet
		size := r.IntN(4)
		return Option(8, append([]byte{0, byte(1 + r.IntN(2)), byte(8 * size), 0}, randomBytes(r, size)...)...)
	case 3: // padding
		return Option(12, make([]byte, r.IntN(1+r.IntN(1400)))...)
	case 4: // a request for the server's ID, the zone's expiry or the idle timeout
		return Option([]uint16{3, 9, 11}[r.IntN(3)])
	case 5: // the algorithms that the client understands
		return Option(uint16(5+r.IntN(3)), byte(1+r.IntN(16)))
	}
	return Option(uint16(r.Uint32()), randomBytes(r, r.IntN([]int{40, 40, 1200}[r.IntN(3)]))...)
}

// signature returns a TSIG record (RFC 8945, 4.2).
func signature(r *rand.Rand) []byte {
	data := append([]byte("\x0bhmac-sha256\x00\x00\x00\x6b\x2b\x10\x00\x01\x2c\x00\x20"), randomBytes(r, 34)...)
	data = append(data, 0, 0, 0, 0)
	return append(append([]byte("\x03key\x07example\x00\x00\xfa\x00\xff\x00\x00\x00\x00\x00"), byte(len(data))), data...)
}

func randomBytes(r *rand.Rand, n int) []byte {
	out := make([]byte, n)
	for i := range out {
		out[i] = byte(r.Uint32())
	}
	return out
}
