package troika

import "time"

// SetStallTime exists only in the driver's copy of the package, so that a test need not wait for a minute.
func SetStallTime(limit time.Duration) { stallTime = limit }
