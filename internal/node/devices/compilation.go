package devices

import (
	"fmt"
	"sync"
	"time"
)

// A compilation is first reported after firstReport. The interval then doubles, up to longestInterval.
const firstReport, longestInterval = 3 * time.Second, time.Minute

// A compilation reports the driver's work on a card's kernels, if that takes long. Functions that are compiled within
// longestInterval of each other count as one compilation, but not the time between them.
type compilation struct {
	card string
	say  func(text string)

	mu          sync.Mutex
	last        time.Time     // of the previous kernel
	all         int           // the kernels of its function
	spent, next time.Duration // between the kernels of each function, so far and until the next report
}

// advance is gpu.Options.Progress at some time.
func (c *compilation) advance(now time.Time, compiled, all int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch isNewFunction := compiled == 1 || all != c.all; {
	case !isNewFunction:
		c.spent += now.Sub(c.last)
	case now.Sub(c.last) > longestInterval:
		c.spent, c.next = 0, firstReport
	}
	c.last, c.all = now, all
	if c.spent >= c.next && compiled < all {
		c.next = c.spent + min(c.spent, longestInterval)
		const text = "compiling kernels for %s: %d of %d; the driver caches them for later runs"
		c.say(fmt.Sprintf(text, c.card, compiled, all))
	}
}
