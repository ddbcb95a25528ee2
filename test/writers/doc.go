// Package writers tests the commands that write rules, over random policies, against the evaluator. Package story does
// that for the plain forms of allow and deny.
package writers
