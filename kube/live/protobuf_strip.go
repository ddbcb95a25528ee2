package live

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// fieldTree selects fields of a protobuf message by number. A nil subtree selects the whole field.
type fieldTree map[protowire.Number]fieldTree

// These trees list large fields that are never read. They make up most of a real object, and decoding them would take
// most of the CPU time spent on a list.
//
// Source: generated.proto of k8s.io/api/core/v1 and of k8s.io/apimachinery/pkg/apis/meta/v1.
var (
	unusedOfMetadata = fieldTree{17: nil} // managedFields

	// Of a probe or hook, only the port is read.
	unusedOfHandler = fieldTree{1: nil, 2: {1: nil, 3: nil, 4: nil, 5: nil}} // exec; path, host, scheme and headers of httpGet
	unusedOfProbe   = fieldTree{1: unusedOfHandler}

	unusedOfContainer = fieldTree{
		2: nil, 3: nil, 4: nil, // image, command, args
		7: nil, 8: nil, 9: nil, // env, resources, volumeMounts
		10: unusedOfProbe, 11: unusedOfProbe, 22: unusedOfProbe, // probes
		12: {1: unusedOfHandler, 2: unusedOfHandler}, // lifecycle
		13: nil, 15: nil, 19: nil,                    // terminationMessagePath, securityContext, envFrom
	}
	unusedOfPod = fieldTree{
		1: unusedOfMetadata,
		2: { // spec
			2: unusedOfContainer, 20: unusedOfContainer, // containers, initContainers
			1: nil, 14: nil, 18: nil, 22: nil, 33: nil, // volumes, securityContext, affinity, tolerations, topologySpreadConstraints
		},
		3: { // status
			2: {3: nil, 4: nil, 6: nil}, // the times and messages of conditions
			8: nil, 10: nil,             // containerStatuses, initContainerStatuses
		},
	}
	unusedOfNode = fieldTree{1: unusedOfMetadata, 3: {8: nil}} // status.images
)

// strip removes the fields from an encoded message, in place.
func (t fieldTree) strip(message []byte) ([]byte, error) {
	out := message[:0]
	for len(message) > 0 {
		number, wireType, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil, fmt.Errorf("response of the API server: %w", protowire.ParseError(size))
		}
		field := message[:size]
		message = message[size:]
		subtree, named := t[number]
		switch {
		case !named || wireType != protowire.BytesType:
			out = append(out, field...)
		case subtree == nil: // drop the whole field
		default:
			_, _, tagSize := protowire.ConsumeTag(field)
			value, _ := protowire.ConsumeBytes(field[tagSize:])
			value, err := subtree.strip(value)
			if err != nil {
				return nil, err
			}
			out = protowire.AppendBytes(protowire.AppendTag(out, number, wireType), value)
		}
	}
	return out, nil
}
