package dataset

import (
	"slices"
	"sync"
	"unique"
)

// maxPrefixes is the largest number of system prompts that [Info] tells apart. With more, each chat of a usual microbatch may have its
// own, so Info describes only what all chats have in common.
const maxPrefixes = 7

// chatPrefixes finds the common prefix of the chats with each system prompt. It is safe for concurrent use, and the order of the chats does
// not affect the result.
type chatPrefixes struct {
	mu       sync.Mutex
	all      chatGroup
	bySystem map[unique.Handle[string]]chatGroup // incomplete if it has more than maxPrefixes
}

// add adds a sample that has labels.
func (c *chatPrefixes) add(system unique.Handle[string], x, y []float32) {
	if end := slices.Index(x, Padding); end >= 0 {
		x = x[:end]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = c.all.with(x, y)
	if c.bySystem == nil {
		c.bySystem = map[unique.Handle[string]]chatGroup{}
	}
	if len(c.bySystem) <= maxPrefixes {
		c.bySystem[system] = c.bySystem[system].with(x, y)
	}
}

// describe sets the fields of an Info, after all chats have been added.
func (c *chatPrefixes) describe(info *Info) {
	if len(c.bySystem) > maxPrefixes {
		info.Prefixes, info.LongestSuffix = 1, c.all.longestSuffix()
		return
	}
	info.Prefixes = len(c.bySystem)
	for _, g := range c.bySystem {
		info.LongestSuffix = max(info.LongestSuffix, g.longestSuffix())
	}
}

// chatGroup describes some chats. The zero value has none.
type chatGroup struct {
	prefix  []float32 // the tokens with which all begin, and which have no labels
	longest int       // tokens of a chat
}

// with returns the group with another sample, which has labels and no padding.
func (g chatGroup) with(x, y []float32) chatGroup {
	if g.longest == 0 {
		g.prefix = slices.Clone(x)
	}
	n := 0
	for n < len(g.prefix) && y[n] == Padding && x[n] == g.prefix[n] {
		n++
	}
	return chatGroup{g.prefix[:n], max(g.longest, len(x))}
}

func (g chatGroup) longestSuffix() int { return g.longest - len(g.prefix) }
