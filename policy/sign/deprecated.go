package sign

// Read returns a document's signature without verifying it. It returns [ErrUnsigned] if there is none.
//
// Deprecated: use Open.
func Read(text []byte) (Signature, error) {
	d, err := Open(text)
	if err != nil {
		return Signature{}, err
	}
	return d.Signature()
}
