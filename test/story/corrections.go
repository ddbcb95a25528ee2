package story

import "slices"

// corrections has all results that differ from those of earlier releases on purpose, the latest release first. The table in
// docs/guides/upgrade.md is generated from it.
var corrections = slices.Concat(correctionsOfV09, correctionsOfV08)
