package lint

import (
	"errors"
	"fmt"
	"slices"

	"github.com/bulkhead-firewall/bulkhead/internal/text/manifest"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// Kind describes one check. A finding may have a lower severity than its check.
type Kind struct {
	ID       string   `json:"id"`
	Severity Severity `json:"severity"`
	Needs    bool     `json:"needsInventory,omitempty"` // the check is skipped without a view
	Title    string   `json:"title"`
	Why      string   `json:"why"`
	Fix      string   `json:"fix"`
}

const (
	checkSyntax        = "syntax"
	checkDuplicate     = "duplicate"
	checkForeign       = "other-engine"
	checkWorld         = "world-excludes-nodes"
	checkIgnore        = "unknown-check"
	checkNever         = "never-matches"
	checkExcept        = "except-covers-block"
	checkContradiction = "contradiction"
	checkShadowed      = "shadowed"
	checkRedundant     = "redundant"
	checkCollision     = "priority-collision"
	checkOnDeny        = "on-deny-differs"
	checkNothing       = "selects-nothing"
	checkNobody        = "peer-matches-nothing"
	checkNoNamespace   = "namespace-matches-nothing"
	checkTypo          = "label-typo"
	checkDerived       = "derived-label"
	checkHostNetwork   = "host-network-only"
	checkNetwork       = "unknown-network"
	checkService       = "unknown-service"
	checkGroup         = "unknown-address-group"
	checkPortName      = "unknown-port-name"
	checkServicePort   = "service-port"
	checkBlank         = "no-value"
	checkUnused        = "unused-rules"
	checkEmptyEgress   = "empty-egress"
	checkImplicit      = "implicit-ingress-deny"
	checkWide          = "too-wide"
	checkEverybody     = "open-to-everybody"
	checkWholeCluster  = "whole-cluster"
	checkMetadata      = "metadata-open"
	checkOr            = "or-not-and"
	checkStray         = "stray-dash"
	checkDNS           = "dns-forgotten"
	checkDNSDenied     = "dns-denied"
	checkDNSTCP        = "dns-without-tcp"
	checkLookups       = "lookups-open"
	checkHostBits      = "host-bits"
	checkPodBlock      = "block-of-pods"
	checkServiceBlock  = "block-of-service"
	checkNodePort      = "node-port-bypass"
	checkTranslated    = "translated-address"
	checkClusterName   = "cluster-dns-name"
	checkNoResolver    = "no-resolver"
	checkNodeDenied    = "node-not-denied"
	checkMesh          = "mesh-port"
	checkExpired       = "expired"
	checkExpires       = "expires-soon"
	checkIdle          = "idle-rule"
	checkConverted     = "converted"
	checkTooMany       = "too-many-rules"
)

// Checks lists all checks.
func Checks() []Kind { return slices.Clone(kinds) }

func checkOf(id string) Kind {
	i := slices.IndexFunc(kinds, func(k Kind) bool { return k.ID == id })
	if i < 0 {
		panic("lint: check " + id + " is not in the list of kinds")
	}
	return kinds[i]
}

func checkNames() []string {
	out := make([]string, len(kinds))
	for i, k := range kinds {
		out[i] = k.ID
	}
	return out
}

// didYouMean returns a suggestion such as `; did you mean "web"?` if a known word is similar to word, or else "".
func didYouMean(word string, known []string) string {
	if near := policy.Nearest(word, known); near != "" && near != word {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}

// Syntax converts a parser's error in a file to a finding at the same position.
func Syntax(file string, err error) Finding {
	f := Finding{Check: checkSyntax, Severity: Error, File: file, Message: err.Error()}
	var at *manifest.FileError
	if !errors.As(err, &at) {
		at = legacyPosition(file, err)
	}
	if at != nil && at.File == file {
		f.Line = at.Line
		f.Column = max(at.Column, 1)
		f.Message = at.Err.Error()
	}
	return f
}
