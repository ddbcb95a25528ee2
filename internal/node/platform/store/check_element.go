package store

import "fmt"

// pageElement is an element of a branch page or a leaf page of bbolt.
type pageElement struct {
	key      []byte
	inBranch bool
	child    uint64 // in a branch: the page that has the keys from key on
	flags    uint32 // in a leaf
	value    []byte // in a leaf
}

// pageFlags returns the type of a page from its header.
func pageFlags(page []byte) uint16 { return boltOrder.Uint16(page[8:]) }

// pageCount returns the number of elements of a page from its header.
func pageCount(page []byte) uint16 { return boltOrder.Uint16(page[10:]) }

// parseElements decodes the elements of a page. Their keys must ascend, and be at least low and less than high.
func parseElements(page, low, high []byte) ([]pageElement, error) {
	flags := pageFlags(page)
	count := int(pageCount(page))
	isBranch := flags == boltBranch && count > 0
	isLeaf := flags == boltLeaf
	fits := boltHeader+count*boltElement <= len(page)
	validType := isBranch || isLeaf
	if !validType || !fits {
		return nil, fmt.Errorf("flags %#x, %d elements", flags, count)
	}
	elements := make([]pageElement, count)
	for i := range elements {
		e, ok := parseElement(page[boltHeader+i*boltElement:], isBranch)
		if !ok {
			return nil, fmt.Errorf("element %d ends outside", i)
		}
		ascends := i == 0 || string(elements[i-1].key) < string(e.key)
		belowHigh := high == nil || string(e.key) < string(high)
		inRange := string(e.key) >= string(low) && belowHigh
		if !ascends || !inRange {
			return nil, fmt.Errorf("element %d is not in its order", i)
		}
		elements[i] = e
	}
	return elements, nil
}

// parseElement decodes the element at the start of raw, which extends to the end of the page. It returns false if the
// key or the value ends outside the page.
func parseElement(raw []byte, inBranch bool) (e pageElement, ok bool) {
	field := func(offset int) uint64 { return uint64(boltOrder.Uint32(raw[offset:])) }
	var keyStart, keySize, valueSize uint64
	e.inBranch = inBranch
	if inBranch {
		keyStart = field(0)
		keySize = field(4)
		e.child = boltOrder.Uint64(raw[8:])
	} else {
		e.flags = boltOrder.Uint32(raw)
		keyStart = field(4)
		keySize = field(8)
		valueSize = field(12)
	}
	keyEnd := keyStart + keySize
	valueEnd := keyEnd + valueSize
	if valueEnd > uint64(len(raw)) {
		return e, false
	}
	e.key = raw[keyStart:keyEnd]
	e.value = raw[keyEnd:valueEnd]
	return e, true
}
