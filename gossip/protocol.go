package gossip

// The range of protocol versions that this program supports. memberlist separates nodes that have none in common.
//
// Version N+1 reads the messages of version N, and sends each node only messages that it can read, so a cluster can be
// upgraded node by node. New broadcasts wait until all nodes support them.
const (
	protocolMin = 1
	protocolMax = 2
)

// since has the protocol version that introduced each type of message. Unlisted types belong to the first.
var since = map[byte]uint8{msgBundle: 2, msgOffer: 2, msgPull: 2, msgPiece: 2}

func (g *Cluster) since(kind byte) uint8 {
	if g.config.since != nil {
		return g.config.since(kind)
	}
	return max(since[kind], protocolMin)
}

// canRead reports whether a node with a protocol version can read a message.
func (g *Cluster) canRead(version uint8, message []byte) bool {
	return len(message) == 0 || g.since(message[0]) <= version
}

// readsBundles reports whether a node reads bundles. It assumes so of a node that is not a live member yet.
func (g *Cluster) readsBundles(node string) bool {
	version := g.config.protocol
	if m := g.member(node); m != nil {
		version = min(version, m.DMax)
	}
	return g.since(msgBundle) <= version
}

// Protocol returns the highest protocol version that all live members read.
func (g *Cluster) Protocol() int { return int(g.commonProtocol.Load()) }
