package api

import (
	"context"
)

// PathRuleCheck compares the rules in the kernel with the desired ones. GET returns a list of [RuleProblem].
const PathRuleCheck = "/v1/rules/check"

// RuleProblem is a workload whose rules in the kernel were not found to be the desired ones.
type RuleProblem struct {
	Node     string `json:"node"`
	Workload string `json:"workload"` // namespace/name
	Differs  bool   `json:"differs"`  // the rules differed, and are being repaired; otherwise they could not be read
	Reason   string `json:"reason"`
}

// CheckRules reads the rules of all workloads from the kernel, and returns those that are not the desired ones.
func (c *Client) CheckRules(ctx context.Context) ([]RuleProblem, error) {
	return get[[]RuleProblem](ctx, c, PathRuleCheck, nil)
}
