// Package clock measures intervals of microseconds on every system. On Windows, package time advances only with the timer interrupt,
// every 0.5 to 15.6 ms.
package clock

import "time"

// Now returns the time of a monotonic clock. It may drift from that of package time, so compare it only with other results of Now.
func Now() time.Time { return origin.Add(elapsed()) }

// Since returns the time that has passed since a result of Now.
func Since(t time.Time) time.Duration { return elapsed() - t.Sub(origin) }

var origin = time.Now()
