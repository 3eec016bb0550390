package dataset

import (
	"slices"
	"sync"
	"unique"
)

// maxPrefixes is the largest number of system prompts for which [Info] describes the prefixes.
const maxPrefixes = 32

// chatPrefixes finds the common prefix of the chats with each system prompt. It is safe for concurrent use, and the order of the chats does
// not affect the result.
type chatPrefixes struct {
	mu     sync.Mutex
	groups map[unique.Handle[string]]chatGroup
}

// chatGroup describes the chats with one system prompt.
type chatGroup struct {
	prefix  []float32 // the tokens with which all begin, and which have no labels
	longest int       // tokens of a chat
}

// add adds a sample that has labels.
func (c *chatPrefixes) add(system unique.Handle[string], x, y []float32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.groups) > maxPrefixes {
		return
	}
	if c.groups == nil {
		c.groups = map[unique.Handle[string]]chatGroup{}
	}
	if end := slices.Index(x, Padding); end >= 0 {
		x = x[:end]
	}
	g, known := c.groups[system]
	if !known {
		g.prefix = slices.Clone(x)
	}
	n := 0
	for n < len(g.prefix) && y[n] == Padding && x[n] == g.prefix[n] {
		n++
	}
	c.groups[system] = chatGroup{g.prefix[:n], max(g.longest, len(x))}
}

// describe sets the fields of an Info, after all chats have been added.
func (c *chatPrefixes) describe(info *Info) {
	if len(c.groups) > maxPrefixes {
		return
	}
	info.Prefixes = len(c.groups)
	for _, g := range c.groups {
		info.LongestSuffix = max(info.LongestSuffix, g.longest-len(g.prefix))
	}
}
