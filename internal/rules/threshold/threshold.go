// Package threshold has the limits that decide when observed traffic justifies adding or removing rules.
package threshold

import "time"

// MaxUnseen is the largest share of a ready service's traffic that may use unseen edges.
const MaxUnseen = 0.01

// DefaultIdle is how long a permission may be unused before it is reported or offered for removal. It covers monthly jobs.
const DefaultIdle = 30 * 24 * time.Hour
