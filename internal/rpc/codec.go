package rpc

import (
	"encoding/json"
	"errors"

	"github.com/fxamacker/cbor/v2"
)

// Codec encodes the requests and responses of a call.
type Codec struct {
	Marshal   func(any) ([]byte, error)
	Unmarshal func([]byte, any) error
}

// JSON is the usual encoding of calls.
var JSON = Codec{json.Marshal, json.Unmarshal}

// CBOR returns a compact codec that encodes equal values identically. Its decoder applies the given limits, and rejects
// duplicate keys, tags and indefinite lengths. CBOR panics if the limits are invalid.
func CBOR(limits cbor.DecOptions) Codec {
	limits.DupMapKey = cbor.DupMapKeyEnforcedAPF
	limits.IndefLength = cbor.IndefLengthForbidden
	limits.TagsMd = cbor.TagsForbidden
	enc, encErr := cbor.CoreDetEncOptions().EncMode()
	dec, decErr := limits.DecMode()
	if err := errors.Join(encErr, decErr); err != nil {
		panic(err)
	}
	return Codec{enc.Marshal, dec.Unmarshal}
}

// Raw is a request or response that is sent as it is. An empty one is no message at all.
type Raw []byte

func (c Codec) encode(v any) ([]byte, error) {
	if raw, ok := v.(Raw); ok {
		return raw, nil
	}
	return c.Marshal(v)
}

func (c Codec) decode(body []byte, into any) error {
	if raw, ok := into.(*Raw); ok {
		*raw = body
		return nil
	}
	return c.Unmarshal(body, into)
}
