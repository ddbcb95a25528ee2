package fanout

import "encoding/json"

// Codec encodes the requests and responses of a call.
type Codec struct {
	Marshal   func(any) ([]byte, error)
	Unmarshal func([]byte, any) error
}

// JSON is the encoding of calls from [Register].
var JSON = Codec{json.Marshal, json.Unmarshal}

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
