// Package policyedit adds rules to policy files and merges regenerated policies, preserving comments, order and
// layout.
package policyedit
