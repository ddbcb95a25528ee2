package dnsmatch

// The records after a question can have any bytes, so they are not parsed but searched for another query:
//
//   - In a TCP segment, whatever resembles the header of a query must be followed by an allowed name. The header's
//     query may be pipelined, or continue in the next segment. A header with answers begins no query that is allowed,
//     but legal options can resemble it. It is denied unless the following bytes are harmless; see [suspicion].
//   - A datagram has only one query. It is denied if such a header is followed by the end of a question.
//
// The patterns are as narrow as resolvers permit, so that legal options do not match them.

// fewRecords is the greatest number of records that a query is assumed to have in one section.
const fewRecords = shortestQuery - 1

// byteClass reports whether a byte may stand at a position of a pattern.
type byteClass func(c int) bool

func between(low, high int) byteClass { return func(c int) bool { return low <= c && c <= high } }

var (
	anyByte = between(0, 255)
	zero    = between(0, 0)
	one     = between(1, 1)
)

// headerPatterns end with the first seven bytes of a query's record counts. The option for the client subnet 0.0.0.0/0
// and the code of the next option look like counts with three or more authority records. The flags before them tell
// the two apart.
func headerPatterns(answers byteClass) []pattern {
	return []pattern{
		{zero, one, zero, answers, zero, between(0, 2), zero},
		{desiresRecursion, anyByte, zero, one, zero, answers, zero, between(3, fewRecords), zero},
	}
}

var (
	plainHeaders       = headerPatterns(zero)
	headersWithAnswers = headerPatterns(between(1, fewRecords))
)

func desiresRecursion(flags int) bool { return flags <= 7 && flags&1 != 0 }

// Positions in headerPatterns.
const (
	afterFlags positions = 0b110 << patternBits // the flags, or their first byte, may have been read
	// beforeAuthority is the position at which a segment must not end. The next one could complete the header with a
	// length that is a multiple of 256.
	beforeAuthority positions = 1 << 5
)

// questionEnds match the end of a name, which is the root or a pointer, and a type and class that resolvers forward.
var questionEnds = []pattern{
	{between(fewRecords+1, 255), zero, anyByte, anyByte, zero, isINOrANY},
	{between(0xc0, 0xc1), anyByte, anyByte, anyByte, zero, isINOrANY},
}

// isINOrANY reports whether a DNS class is one of the two for which resolvers forward a query.
func isINOrANY(class int) bool { return class == classIN || class == classANY }

// addScanner adds the states for the rest of a packet. It returns those that follow the type of an OPT record, the
// first byte of another record, and a run of zeros.
func (b *builder) addScanner() (inOptions, inKey, afterZeros State) {
	s := &scanner{builder: b, headers: map[headerSearch]State{}, ends: map[positions]State{}}
	b.last++
	s.found = b.last | Scanning | AfterHeader
	inOptions = s.headerState(headerSearch{})

	b.Otherwise[s.found] = inOptions // a greater count, such as the time in a server cookie
	b.connect(s.found, 0, fewRecords, Name)
	b.Otherwise[InDatagram] = s.endState(0)
	return inOptions, s.headerState(headerSearch{plain: afterFlags, withAnswers: afterFlags}), s.afterByte(headerSearch{}, 0)
}

// scanner adds the states that find patterns, by subset construction.
type scanner struct {
	*builder
	found   State // follows one of plainHeaders
	headers map[headerSearch]State
	ends    map[positions]State
	rows    []*row // of the states that others may [Retry]
}

// row has the next state for each byte.
type row struct {
	from State
	to   [256]State
}

// headerSearch is the progress of the search for headers.
type headerSearch struct {
	plain, withAnswers positions
	suspicion          suspicion
}

// headerState returns the state for a search.
func (s *scanner) headerState(h headerSearch) State {
	if known, ok := s.headers[h]; ok {
		return known
	}
	s.last++
	from := s.last | Scanning
	if (h.plain|h.withAnswers)&beforeAuthority == 0 && h.suspicion.mayEnd() {
		from |= Accepting
	}
	if h.suspicion == atLastCount {
		from |= AfterHeader
	}
	s.headers[h] = from
	s.addTransitions(from, func(c int) State { return s.afterByte(h, c) })
	return from
}

// afterByte returns the state that continues a search after a byte.
func (s *scanner) afterByte(h headerSearch, c int) State {
	plain, isPlain := h.plain.advance(plainHeaders, c)
	withAnswers, hasAnswers := h.withAnswers.advance(headersWithAnswers, c)
	next := headerSearch{plain, withAnswers, h.suspicion.advance(c)}
	switch {
	case next.suspicion == confirmed:
		return Denied
	case isPlain && next.suspicion == atType: // what Name accepts gives the suspected root neither class IN nor ANY
		return s.found
	case next.suspicion != cleared && (isPlain || hasAnswers): // only one header can be followed
		return Denied
	case isPlain:
		return s.found
	case hasAnswers:
		next.suspicion = atLastCount
	}
	if next.suspicion != cleared { // assuming the flags saves states
		next.plain |= afterFlags
		next.withAnswers |= afterFlags
	}
	return s.headerState(next)
}

// endState returns the state for some positions in questionEnds.
func (s *scanner) endState(p positions) State {
	// The patterns differ only in their first two bytes, so the later positions of the first stand for both.
	const inName positions = 0b11
	p = p&(inName<<patternBits|(1<<patternBits-1)) | p>>patternBits&^inName
	if known, ok := s.ends[p]; ok {
		return known
	}
	s.last++
	from := s.last | Accepting
	s.ends[p] = from
	s.addTransitions(from, func(c int) State {
		next, complete := p.advance(questionEnds, c)
		if complete {
			return Denied
		}
		return s.endState(next)
	})
	return from
}

// addTransitions adds the transitions of a state for all bytes, with as few edges as it finds.
func (s *scanner) addTransitions(from State, next func(c int) State) {
	own := &row{from: from}
	for c := range own.to {
		own.to[c] = next(c)
	}

	const unnamed = 0x80 // stands for the bytes that continue a pattern only where most bytes do
	var uniform row
	for c := range uniform.to {
		uniform.to[c] = own.to[unnamed]
	}
	s.Otherwise[from] = own.to[unnamed]
	edges := own.differences(&uniform)

	// A state that needs many edges anyway is more useful as a model for others.
	const fewEdges = 8
	for _, model := range s.rows {
		if d := own.differences(model); len(d) < min(len(edges), fewEdges) {
			edges, s.Otherwise[from] = d, model.from|Retry
		}
	}
	if s.Otherwise[from]&Retry == 0 {
		s.rows = append(s.rows, own)
	}
	for _, c := range edges {
		s.connect(from, c, c, own.to[c])
	}
}

// differences returns the bytes for which two rows have different states.
func (r *row) differences(other *row) (bytes []int) {
	for c, to := range r.to {
		if to != other.to[c] {
			bytes = append(bytes, c)
		}
	}
	return bytes
}

// pattern is a sequence of bytes to search for.
type pattern []byteClass

// positions has patternBits bits for each of some patterns. Bit i is set if the last i bytes match that pattern's start.
type positions uint32

const patternBits = 16

// advance returns the positions after another byte, and whether that completes a pattern.
func (p positions) advance(patterns []pattern, c int) (next positions, complete bool) {
	for n, classes := range patterns {
		for i, matches := range classes {
			bit := positions(1) << (n*patternBits + i)
			switch {
			case (i > 0 && p&bit == 0) || !matches(c):
			case i == len(classes)-1:
				complete = true
			default:
				next |= bit << 1
			}
		}
	}
	return next, complete
}
