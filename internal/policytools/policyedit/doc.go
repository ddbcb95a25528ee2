// Package policyedit edits the rules of policy files and merges regenerated policies, preserving comments, order and
// layout.
package policyedit
