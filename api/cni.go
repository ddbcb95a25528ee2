package api

import (
	"encoding/json"
)

// CNIRequest is a command that the CNI plugin passes to the daemon.
type CNIRequest struct {
	Command       string            `json:"command"` // ADD, CHECK, DEL, GC, STATUS
	ContainerID   string            `json:"containerID,omitempty"`
	NetNS         string            `json:"netns,omitempty"` // path; empty for a DEL without one
	IfName        string            `json:"ifName,omitempty"`
	Args          map[string]string `json:"args,omitempty"` // CNI_ARGS, parsed
	Network       string            `json:"network,omitempty"`
	RuntimeConfig json.RawMessage   `json:"runtimeConfig,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"` // if the runtime included them in the request
	Interfaces    []CNIInterface    `json:"interfaces,omitempty"`
	Resolvers     []string          `json:"resolvers,omitempty"`        // dns.nameservers of prevResult and of the dns capability
	Valid         []CNIAttachment   `json:"validAttachments,omitempty"` // GC; always sent with GC, empty means none is valid
}

// CNIInterface is an interface of prevResult in the container's namespace, with its addresses.
type CNIInterface struct {
	Name     string   `json:"name"`
	MAC      string   `json:"mac,omitempty"`
	Host     string   `json:"host,omitempty"`  // the host's end of the veth as prevResult names it; the daemon verifies it
	Addrs    []string `json:"addrs,omitempty"` // "10.88.0.5/24"
	Gateways []string `json:"gateways,omitempty"`
}

// CNIAttachment is one of GC's cni.dev/valid-attachments.
type CNIAttachment struct {
	ContainerID string `json:"containerID"`
	IfName      string `json:"ifname"`
}
