// Package writers tests every command that writes rules, over random policies, against the evaluator.
package writers
