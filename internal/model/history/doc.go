// Package history filters, pages and describes the rows and gaps of the history, and parses the times of its queries.
// The generations that undo uses are in package policyhistory.
package history
