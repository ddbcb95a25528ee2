package sink

import (
	"cmp"

	"github.com/bulkhead-firewall/bulkhead/alert"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// ocsfVersion is the version of the schema that these types follow; see https://schema.ocsf.io.
const ocsfVersion = "1.2.0"

// OCSF identifiers for a Detection Finding.
const (
	ocsfFindings  = 2
	ocsfDetection = 2004
	ocsfCreate    = 1
	ocsfUpdate    = 2
	ocsfNew       = 1 // status_id

	ocsfAllowed = 1 // action_id and disposition_id
	ocsfDenied  = 2 // action_id; also disposition_id, where it means blocked
)

var ocsfSeverities = map[alert.Severity]int{alert.Low: 2, alert.Medium: 3, alert.High: 4, alert.Critical: 5}

// ocsfFinding is a Detection Finding with the profile security_control.
type ocsfFinding struct {
	ActivityID    int              `json:"activity_id"`
	CategoryUID   int              `json:"category_uid"`
	ClassUID      int              `json:"class_uid"`
	TypeUID       int              `json:"type_uid"`
	SeverityID    int              `json:"severity_id"`
	StatusID      int              `json:"status_id"`
	ActionID      int              `json:"action_id"`
	DispositionID int              `json:"disposition_id"`
	Time          int64            `json:"time"` // all times are Unix milliseconds
	StartTime     int64            `json:"start_time"`
	EndTime       int64            `json:"end_time"`
	Count         uint64           `json:"count"`
	Message       string           `json:"message"`
	Metadata      ocsfMetadata     `json:"metadata"`
	FindingInfo   ocsfInfo         `json:"finding_info"`
	Evidences     []ocsfEvidence   `json:"evidences,omitempty"`
	Resources     []ocsfResource   `json:"resources,omitempty"`
	Attacks       []ocsfAttack     `json:"attacks,omitempty"`
	Remediation   *ocsfRemediation `json:"remediation,omitempty"`
}

type ocsfMetadata struct {
	Version  string      `json:"version"`
	UID      string      `json:"uid"`
	Profiles []string    `json:"profiles"`
	Product  ocsfProduct `json:"product"`
}

type ocsfProduct struct {
	Name    string `json:"name"`
	Vendor  string `json:"vendor_name"`
	Version string `json:"version,omitempty"`
}

type ocsfInfo struct {
	UID       string   `json:"uid"`
	Title     string   `json:"title"`
	Types     []string `json:"types"`
	FirstSeen int64    `json:"first_seen_time"`
	LastSeen  int64    `json:"last_seen_time"`
}

type ocsfEvidence struct {
	Source      ocsfEndpoint    `json:"src_endpoint,omitzero"`
	Destination ocsfEndpoint    `json:"dst_endpoint,omitzero"`
	Process     *ocsfProcess    `json:"process,omitempty"`
	Connection  *ocsfConnection `json:"connection_info,omitempty"`
}

type ocsfProcess struct {
	PID  int    `json:"pid"`
	Name string `json:"name,omitempty"`
}

type ocsfResource struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

type ocsfEndpoint struct {
	IP       string `json:"ip,omitempty"`
	Port     uint16 `json:"port,omitempty"`
	Hostname string `json:"hostname,omitempty"`
	Name     string `json:"name,omitempty"`     // the workload, or else the service
	Service  string `json:"svc_name,omitempty"` // the service of the workload
}

type ocsfConnection struct {
	DirectionID int    `json:"direction_id"` // always 0 (unknown), because the finding describes both ends
	Protocol    string `json:"protocol_name"`
}

type ocsfAttack struct {
	Technique struct {
		UID string `json:"uid"`
	} `json:"technique"`
}

type ocsfRemediation struct {
	Desc string `json:"desc"`
}

func (m *Message) ocsf() *ocsfFinding {
	out := &ocsfFinding{
		ActivityID:    ocsfCreate,
		CategoryUID:   ocsfFindings,
		ClassUID:      ocsfDetection,
		TypeUID:       ocsfDetection*100 + ocsfCreate,
		SeverityID:    ocsfSeverities[m.Severity],
		StatusID:      ocsfNew,
		ActionID:      ocsfAllowed,
		DispositionID: ocsfAllowed,
		Time:          m.Time.UnixMilli(),
		StartTime:     m.First.UnixMilli(),
		EndTime:       m.Last.UnixMilli(),
		Count:         m.Count,
		Message:       m.Reason,
		Metadata: ocsfMetadata{
			Version:  ocsfVersion,
			UID:      m.ID,
			Profiles: []string{"security_control"},
			Product:  ocsfProduct{"Bulkhead", "Bulkhead", m.Version},
		},
		FindingInfo: ocsfInfo{
			UID:       m.Alert.ID + "/" + string(m.Kind),
			Title:     m.title(),
			Types:     []string{string(m.Kind)},
			FirstSeen: m.First.UnixMilli(),
			LastSeen:  m.Last.UnixMilli(),
		},
		Evidences: m.evidences(),
	}
	if m.Verdict == policy.Deny {
		out.ActionID = ocsfDenied
		out.DispositionID = ocsfDenied
	}
	if m.Update {
		out.ActivityID = ocsfUpdate
		out.TypeUID = ocsfDetection*100 + ocsfUpdate
	}
	if m.Node != "" {
		out.Resources = []ocsfResource{{Name: m.Node, Type: "node"}}
	}
	if m.Technique != "" {
		out.Attacks = make([]ocsfAttack, 1)
		out.Attacks[0].Technique.UID = m.Technique
	}
	if m.Advice != "" {
		out.Remediation = &ocsfRemediation{m.Advice}
	}
	return out
}

// evidences returns the evidence of the finding. It omits objects without an identifying attribute, because the schema
// forbids them.
func (m *Message) evidences() []ocsfEvidence {
	e := ocsfEvidence{Source: endpoint(&m.Client, 0), Destination: endpoint(&m.Server, m.Port)}
	if name := transport(&m.Alert); name != "" {
		e.Connection = &ocsfConnection{Protocol: name}
	}
	if p := m.Client.Process; p != nil && p.PID != 0 {
		e.Process = &ocsfProcess{PID: p.PID, Name: p.Command}
	}
	if e == (ocsfEvidence{}) {
		return nil
	}
	return []ocsfEvidence{e}
}

func endpoint(p *alert.Party, port uint16) ocsfEndpoint {
	out := ocsfEndpoint{Hostname: p.Name, Name: cmp.Or(p.Workload, p.Service), Service: p.Service, IP: address(p)}
	if out != (ocsfEndpoint{}) {
		out.Port = port
	}
	return out
}
