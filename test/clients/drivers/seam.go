package troika

import "time"

// SetStallTime overrides the one-minute stall timeout to speed up tests. It exists only in the driver's copy
// of the package.
func SetStallTime(limit time.Duration) { stallTime = limit }
