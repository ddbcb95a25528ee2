package store

import (
	"net/netip"
	"time"

	"go.etcd.io/bbolt"

	"github.com/bulkhead-firewall/bulkhead/firewall"
	"github.com/bulkhead-firewall/bulkhead/identity"
)

// Workload is the record from which a later daemon takes over a workload.
type Workload struct {
	ID        string          `json:"id"`
	Namespace string          `json:"namespace"`
	Name      string          `json:"name"`
	Labels    identity.Labels `json:"labels,omitempty"` // of the request only; the inventory is read again
	NetNS     string          `json:"netns"`

	// RuntimeLabels are the labels that the container's runtime reported. They apply if the inventory has none.
	RuntimeLabels identity.Labels `json:"runtimeLabels,omitempty"`
	// Image says how RuntimeLabels relate to those of the container's image. It is zero in a record of an earlier release.
	Image ImageCheck `json:"image,omitzero"`
	// Service is the name of its service when its pod object was deleted. Labels alone do not show the pod's owner.
	Service string `json:"service,omitempty"`
	// ServiceAccount is that of its pod object when that was deleted.
	ServiceAccount string `json:"serviceAccount,omitempty"`
	// AwaitsLabels names the runtime that has yet to report them, if any.
	AwaitsLabels string `json:"awaitsLabels,omitempty"`

	Cookie     uint64       `json:"cookie"`
	Boot       string       `json:"boot,omitempty"` // the boot ID for which Cookie is valid; empty in earlier releases
	Interfaces []Interface  `json:"interfaces"`
	Resolvers  []netip.Addr `json:"resolvers,omitempty"`
	Gateways   []netip.Addr `json:"gateways,omitempty"`
	Since      time.Time    `json:"since"`
	StartSeen  bool         `json:"startSeen"`
	// Started is the start of an adopted workload, if its runtime reports that.
	Started time.Time `json:"started,omitzero"`
	// JustStarted means that it was adopted right after its start, as those of Docker without the wrapper are.
	JustStarted bool `json:"justStarted,omitempty"`
	// OnlyRestarted means that this start was seen, but not the first one of the same container.
	OnlyRestarted bool `json:"onlyRestarted,omitempty"`
	Unstored      bool `json:"unstored,omitempty"` // only in a copy: the store lacks this version

	Engine    string          `json:"engine,omitempty"` // "docker", or empty
	Published []PublishedPort `json:"published,omitempty"`
	// HostResolvers are the servers that Docker's embedded resolver may query from the host's namespace.
	HostResolvers []netip.Addr `json:"hostResolvers,omitempty"`
	// Search has the search domains that the runtime configured. Nil means that they are not known.
	Search []string `json:"search,omitzero"`
	// OpenLookups is the reason why its DNS lookups cannot be filtered, if there is one.
	OpenLookups string `json:"openLookups,omitempty"`
}

// ImageCheck is the result of comparing the labels of a container with those of its image.
type ImageCheck struct {
	Done    bool            `json:"done,omitempty"`
	Pending bool            `json:"pending,omitempty"` // the engine has not described the image yet
	Kept    identity.Labels `json:"kept,omitempty"`    // those of the image that still identify the container, as an exception
}

// PublishedPort is a port of the host that the engine forwards to a workload.
type PublishedPort struct {
	Host     netip.AddrPort    `json:"host"` // an unspecified address stands for all addresses of its family
	Protocol identity.Protocol `json:"protocol"`
	Port     uint16            `json:"port"` // in the workload
}

// Interface is one interface of a Workload.
type Interface struct {
	Name      string       `json:"name"`
	Network   string       `json:"network,omitempty"` // the CNI network that created it
	Host      string       `json:"host,omitempty"`
	HostIndex int          `json:"hostIndex,omitempty"`
	MAC       string       `json:"mac"`
	Addrs     []netip.Addr `json:"addrs"`
	Formed    []netip.Addr `json:"formed,omitempty"` // kernel-generated IPv6 addresses
	Found     bool         `json:"found,omitempty"`  // the host created it without an ADD
}

// PutWorkload writes or overwrites a workload.
func (s *Store) PutWorkload(w Workload) error {
	return s.ChangeWorkloads(map[string]*Workload{w.ID: &w})
}

// DeleteWorkloads deletes workloads. Unknown IDs are ignored.
func (s *Store) DeleteWorkloads(ids ...string) error {
	gone := make(map[string]*Workload, len(ids))
	for _, id := range ids {
		gone[id] = nil
	}
	return s.ChangeWorkloads(gone)
}

// ChangeWorkloads writes workloads by ID. A nil value deletes the workload and the names that it learned.
func (s *Store) ChangeWorkloads(list map[string]*Workload) error {
	if len(list) == 0 {
		return nil
	}
	return s.update("workloads", func(tx *bbolt.Tx) error {
		for id, w := range list {
			if names := tx.Bucket(bucketNames); w == nil && names != nil {
				if err := names.Delete([]byte(id)); err != nil {
					return err
				}
			}
		}
		return putEach(tx, bucketWorkloads, list)
	})
}

// Workloads returns the stored workloads by ID. Unreadable records are skipped and reported in the error.
func (s *Store) Workloads() ([]Workload, error) {
	return readList(s.db, bucketWorkloads, decodeJSON[Workload])
}

// AddrsOf lists the addresses of the interfaces that an ADD announced. Addresses of other interfaces are not
// trusted.
func AddrsOf(ifcs []Interface) []netip.Addr {
	var out []netip.Addr
	for _, ifc := range ifcs {
		if ifc.Found {
			continue
		}
		out = append(out, ifc.Addrs...)
		for _, a := range ifc.Formed {
			if !a.IsLinkLocalUnicast() {
				out = append(out, a)
			}
		}
	}
	return out
}

// NewInterface returns the record of an interface that a CNI network created.
func NewInterface(ifc firewall.Interface, network string) Interface {
	return Interface{
		Name:      ifc.Name,
		Network:   network,
		Host:      ifc.Host,
		HostIndex: ifc.HostIndex,
		MAC:       ifc.MAC.String(),
		Addrs:     ifc.Addrs,
	}
}
