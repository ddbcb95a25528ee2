package dnsmatch

// suspicion is the progress through the bytes of a segment that follow one of headersWithAnswers.
//
// Legal options spell such a header if one ends in 00 01, as the client subnets 1.0.0.0/8 and 10.0.1.0/24 do. The code and
// length of the next option, and the code of a third, are then the other counts. The length of that third option begins
// the name. The suspicion is cleared if this name is the root, or one label of padding, and its class is neither IN nor ANY.
//
// So a legal query over TCP is denied if that next option has one or two bytes and begins with zero, or if an empty
// option follows and then one of 256 bytes or more that is not padding. After 1.0.0.0/8, so is one client cookie in 4,000.
type suspicion int

const (
	cleared suspicion = iota
	confirmed

	atLastCount // before the second byte of the number of additional records
	atName

	// After the root.
	atType
	atLowType
	atClass
	atLowClass

	// After the first byte of the length of long padding.
	atLowLength
	inPadding // the following values count its zeros
)

const (
	longestLabelOfPadding = longestQuery >> 8
	// zerosOfPadding cover the rest of that label, the end of the name, a type and a class.
	zerosOfPadding = longestLabelOfPadding - 1 + 1 + 2 + 2
)

// mayEnd reports whether a segment may end here. The next one could then complete a question only for the root.
func (s suspicion) mayEnd() bool { return s == cleared || (atType <= s && s <= atLowClass) }

// advance returns the suspicion after another byte.
func (s suspicion) advance(c int) suspicion {
	switch {
	case s == cleared,
		s == atLastCount && c > fewRecords,
		s == atClass && c != 0,
		s == atLowClass && !isINOrANY(c),
		s == inPadding+zerosOfPadding-1 && c == 0:
		return cleared
	case s == atName && c > longestLabelOfPadding,
		s == atLowClass,
		s >= inPadding && c != 0:
		return confirmed
	case s == atName && c != 0:
		return atLowLength
	}
	return s + 1
}
