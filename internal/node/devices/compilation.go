package devices

import (
	"fmt"
	"sync"
	"time"
)

// A compilation is first reported after firstReport. The interval then doubles, up to longestInterval.
const firstReport, longestInterval = 3 * time.Second, time.Minute

// A compilation reports the driver's work on a card's kernels, if that takes long. Functions that are compiled one
// after another count as one compilation.
type compilation struct {
	card string
	say  func(text string)

	mu          sync.Mutex
	began, next time.Time
	ended       time.Time // zero while kernels are left
}

// advance is gpu.Options.Progress at some time.
func (c *compilation) advance(now time.Time, compiled, all int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.began.IsZero() || !c.ended.IsZero() && now.Sub(c.ended) > firstReport {
		c.began, c.next = now, now.Add(firstReport)
	}
	c.ended = time.Time{}
	if compiled == all {
		c.ended = now
	} else if !now.Before(c.next) {
		c.next = now.Add(min(now.Sub(c.began), longestInterval))
		const text = "compiling kernels for %s: %d of %d; the driver caches them for later runs"
		c.say(fmt.Sprintf(text, c.card, compiled, all))
	}
}
