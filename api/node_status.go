package api

import "time"

// NodeStatus is the part of a Status that differs between the nodes of a cluster.
type NodeStatus struct {
	Node                string        `json:"node"`
	Version             string        `json:"version"`
	Kernel              string        `json:"kernel"`
	KernelNotes         []string      `json:"kernelNotes,omitempty"`
	Started             time.Time     `json:"started"`
	Workloads           int           `json:"workloads"`
	Policies            int           `json:"policies"`
	Warnings            []string      `json:"warnings,omitempty"`
	WarningDetails      []Warning     `json:"warningDetails,omitempty"`
	PolicyErrors        []string      `json:"policyErrors,omitempty"`
	Unchained           string        `json:"unchained,omitempty"`
	Attachment          string        `json:"attachment,omitempty"`
	AttachmentReason    string        `json:"attachmentReason,omitempty"`
	WithoutDaemon       string        `json:"withoutDaemon,omitempty"`
	Unprotected         []Unprotected `json:"unprotected,omitempty"`
	Degraded            []Workload    `json:"degraded,omitempty"`
	ClockUnsynchronized bool          `json:"clockUnsynchronized,omitempty"`
	Emergency           *Emergency    `json:"emergency,omitempty"`
	Kubernetes          *Kubernetes   `json:"kubernetes,omitempty"`
	OtherEngines        []OtherEngine `json:"otherEngines,omitempty"`
}

// OfNode converts the status of one node.
func (s Status) OfNode() NodeStatus {
	return NodeStatus{
		Node:                s.Node,
		Version:             s.Version,
		Kernel:              s.Kernel,
		KernelNotes:         s.KernelNotes,
		Started:             s.Started,
		Workloads:           s.Workloads,
		Policies:            s.Policies,
		Warnings:            s.Warnings,
		WarningDetails:      s.WarningDetails,
		PolicyErrors:        s.PolicyErrors,
		Unchained:           s.Unchained,
		Attachment:          s.Attachment,
		AttachmentReason:    s.AttachmentReason,
		WithoutDaemon:       s.WithoutDaemon,
		Unprotected:         s.Unprotected,
		Degraded:            s.Degraded,
		ClockUnsynchronized: s.ClockUnsynchronized,
		Emergency:           s.Emergency,
		Kubernetes:          s.Kubernetes,
		OtherEngines:        s.OtherEngines,
	}
}
