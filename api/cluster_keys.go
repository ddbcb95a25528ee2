package api

import (
	"context"
	"net/http"
)

// PathClusterKeys manages the cluster's AES keys. POST takes a [KeyOrder] and returns a [KeyReport].
const PathClusterKeys = "/v1/cluster/keys"

// The operations of a [KeyOrder], which apply to all nodes.
const (
	KeysList    = "list"
	KeysInstall = "install" // add Key for decryption
	KeysUse     = "use"     // encrypt with the key that has Fingerprint
	KeysRemove  = "remove"  // remove the key that has Fingerprint
)

// KeyOrder is one step in rotating the key that encrypts the cluster's messages.
type KeyOrder struct {
	Do          string `json:"do"`
	Key         string `json:"key,omitempty"`         // base64 of 16, 24 or 32 bytes
	Fingerprint string `json:"fingerprint,omitempty"` // of a key, or a prefix of it
}

// NodeKeys describes the keys of one node without revealing them.
type NodeKeys struct {
	Node    string   `json:"node"`
	Primary string   `json:"primary,omitempty"` // fingerprint of the key that it encrypts with
	Keys    []string `json:"keys"`              // fingerprints of all of its keys
	Error   string   `json:"error,omitempty"`   // why it did not respond or failed
}

// KeyReport is the state of all nodes after an order.
type KeyReport struct {
	Nodes   []NodeKeys `json:"nodes"`
	Refused string     `json:"refused,omitempty"` // the nodes on which the order failed, and the remedy
}

// ClusterKeys sends an order to all nodes.
func (c *Client) ClusterKeys(ctx context.Context, o KeyOrder) (KeyReport, error) {
	return send[KeyReport](ctx, c, http.MethodPost, PathClusterKeys, o)
}
