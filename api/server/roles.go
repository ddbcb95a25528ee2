package server

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/user"
	"slices"
	"strconv"

	"github.com/bulkhead-firewall/bulkhead/api"
)

// Role is a level of permissions. Each includes the lower ones.
type Role int

const (
	None     Role = iota
	Viewer        // members of the viewers' group: read everything but captured packets
	Operator      // members of the operators' group: change policies, modes and learned edges
	Runtime       // root and the daemon's own user: also make CNI calls
)

func (r Role) String() string { return [...]string{"none", "viewer", "operator", "root"}[r] }

// roles is the role that each call needs. A call that is not listed needs Runtime.
var roles = map[string]Role{
	"GET " + api.PathStatus:       Viewer,
	"GET " + api.PathWorkloads:    Viewer,
	"GET " + api.PathRuleCheck:    Viewer,
	"GET " + api.PathRules:        Viewer,
	"GET " + api.PathFlows:        Viewer,
	"GET " + api.PathLookups:      Viewer,
	"GET " + api.PathNames:        Viewer,
	"GET " + api.PathGraph:        Viewer,
	"GET " + api.PathPolicies:     Viewer,
	"GET " + api.PathGenerate:     Viewer,
	"GET " + api.PathHistory:      Viewer,
	"GET " + api.PathModes:        Viewer,
	"GET " + api.PathQuarantines:  Viewer,
	"GET " + api.PathAlerts:       Viewer,
	"GET " + api.PathAudit:        Viewer,
	"GET " + api.PathAuditVerify:  Viewer,
	"GET " + api.PathLearning:     Viewer,
	"GET " + api.PathServices:     Viewer,
	"GET " + api.PathRoutes:       Viewer,
	"GET " + api.PathReview:       Viewer,
	"GET " + api.PathEdges:        Viewer,
	"GET " + api.PathUnprotected:  Viewer,
	"GET " + api.PathCluster:      Viewer,
	"GET " + api.PathClusterForce: Viewer,
	"POST " + api.PathPreview:     Viewer, // these change nothing
	"POST " + api.PathRecords:     Viewer,
	"POST " + api.PathPatch:       Viewer,
	"POST " + api.PathExposure:    Viewer,
	"POST " + api.PathProposal:    Viewer,
	"POST " + api.PathCaptures:    Viewer,
	"POST " + api.PathExplain:     Viewer,
	"POST " + api.PathAlertChange: Viewer,

	"GET " + api.PathObjectHistory: Viewer,

	"POST " + api.PathPolicies:      Operator,
	"DELETE " + api.PathPolicies:    Operator,
	"POST " + api.PathConfirm:       Operator,
	"PUT " + api.PathModes:          Operator,
	"POST " + api.PathQuarantines:   Operator,
	"POST " + api.PathReview:        Operator,
	"POST " + api.PathEdges:         Operator,
	"POST " + api.PathEdgesForget:   Operator,
	"POST " + api.PathAlertMark:     Operator,
	"POST " + api.PathUnprotected:   Operator,
	"POST " + api.PathTrace:         Operator, // it sends packets from a container
	"POST " + api.PathCaptureRead:   Operator, // packets contain the data of applications
	"POST " + api.PathClusterKeys:   Operator,
	"POST " + api.PathClusterForget: Operator,
	"POST " + api.PathClusterLeave:  Operator,

	"POST " + api.PathCNI: Runtime,

	"/": Viewer, // no such path
}

// Needs returns the role that a call such as "GET /v1/status" requires.
func Needs(call string) Role {
	if r, listed := roles[call]; listed {
		return r
	}
	return Runtime
}

func (s *Server) roleOf(p *peer) Role {
	member := func(gid int) bool {
		return gid > 0 && (p.gid == uint32(gid) || slices.Contains(p.groups, uint32(gid)))
	}
	switch {
	case p.uid == 0 || p.uid == uint32(os.Geteuid()):
		return Runtime
	case member(s.cfg.GID):
		return Operator
	case member(s.cfg.ViewerGID):
		return Viewer
	}
	return None
}

const maxUserName = 512 // bytes

// admit authorizes a request and returns a context with its caller. pattern is the route that the request matches. The
// caller is the user that [As] has put into the context, or otherwise the peer of the socket.
func (s *Server) admit(r *http.Request, pattern string) (context.Context, error) {
	needs := Needs(pattern)
	if c, known := CallerOf(r.Context()); known {
		if c.Role < needs {
			return nil, api.Errorf(api.Denied, "%s %s needs the role %v, and %s has %v",
				r.Method, r.URL.Path, needs, c.Person, c.Role)
		}
		return r.Context(), nil
	}
	p, ok := r.Context().Value(peerKey{}).(peer)
	if !ok || p.err != nil {
		return nil, api.Errorf(api.Denied, "cannot identify the caller: %v", p.err)
	}
	role := s.roleOf(&p)
	if role < needs {
		return nil, api.Errorf(api.Denied, "%s %s needs the role %v, uid %d has %v; %s",
			r.Method, r.URL.Path, needs, p.uid, role, s.roleHint(needs))
	}
	c := Caller{UID: p.uid, PID: p.pid, Role: role, Agent: r.UserAgent()}
	name, err := url.PathUnescape(r.Header.Get(api.HeaderUser))
	if err == nil && role == Runtime && len(name) <= maxUserName {
		c.KubernetesUser = name
	}
	return context.WithValue(r.Context(), callerKey{}, c), nil
}

// roleHint explains how to obtain a role.
func (s *Server) roleHint(r Role) string {
	gid := s.cfg.GID
	key := "group"
	if r == Viewer && s.cfg.ViewerGID > 0 {
		gid = s.cfg.ViewerGID
		key = "viewerGroup"
	}
	switch {
	case r == Runtime:
		return "only root has it"
	case gid <= 0:
		return fmt.Sprintf("only root has it; to grant it to a group, set %s in bulkheadd.yaml", key)
	}
	name := strconv.Itoa(gid)
	if g, err := user.LookupGroupId(name); err == nil {
		name = g.Name
	}
	return fmt.Sprintf("root and members of group %s have it: usermod -aG %[1]s USER", name)
}
