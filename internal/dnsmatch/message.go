package dnsmatch

// Source: RFC 1035, 4.1 and 4.2.2; RFC 2136, 1.3; RFC 6891, 6.1.2.
const (
	shortestQuery = 17   // the header, the root, a type and a class
	longestQuery  = 1500 // a longer one does not fit into a frame
	typeOPT       = 41
	classIN       = 1
	classANY      = 255
)

// classes has the assigned classes: IN, CH, HS, NONE and ANY.
var classes = []int{classIN, 3, 4, 254, classANY}

// addMessage adds the states for everything around a name, and returns the one that follows a name. The states are
// built from the end of the message to its start.
func (b *builder) addMessage() State {
	additional := b.connect(b.skip(Denied), 0, 2, Name) // EDNS and a signature
	counts := b.expect(additional, 0, 1, 0, 0, 0, 0, 0)
	standardQuery := func(next State) State { return b.connect(b.skip(Denied), 0, 7, next) }
	flags := standardQuery(b.skip(counts))
	header := b.skip(b.skip(flags))
	lowLength := func() State { return b.connect(b.skip(header), 0, shortestQuery-1, Denied) }

	// A multiple of 256 as the length, and a small ID, could complete the counts of a query that the previous segment began
	// to hide. The second byte of the flags would then be the length of its first label.
	smallID := b.connect(b.skip(flags), 0, 0, standardQuery(b.expect(counts, 0)))
	after256 := b.connect(b.skip(b.skip(flags)), 0, fewRecords, smallID)

	b.Otherwise[stream] = Denied
	b.connect(stream, 0, 0, lowLength())
	b.connect(stream, 1, longestQuery>>8, b.connect(b.skip(header), 0, 0, after256))
	for n := 1; n <= maxSkip; n++ {
		b.Otherwise[Stream(n)] = Stream(n - 1)
	}

	// A question is followed by nothing, by the name of a signature's key, or by zero, which begins both an OPT record and
	// the length of another query.
	inOptions, inKey := b.addScanner()
	end := b.accepting()
	b.Otherwise[end] = inKey
	b.connect(end, 0, 0, b.connect(lowLength(), 0, 0, b.expect(inOptions, typeOPT)))
	return b.addTypeAndClass(end)
}

// addTypeAndClass adds the states for the rest of a question after its name.
func (b *builder) addTypeAndClass(next State) State {
	class := b.skip(Denied)
	for _, c := range classes {
		b.connect(class, c, c, next)
	}
	return b.skip(b.skip(b.expect(class, 0)))
}
