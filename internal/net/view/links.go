package view

import (
	"fmt"
	"maps"
	"time"
)

// links remembers the links that broke while both ends were alive, so that the ring avoids them.
type links struct {
	*local
	bad map[pair]*badLink // an entry is added by broke, and removed by forgetOld
}

// badLink is a link that broke while both ends were alive.
type badLink struct {
	count int       // how often it broke
	until time.Time // the two nodes are not neighbours until then
}

// broke notes that the link between two living nodes broke. Once may be chance; after the second time the two are not
// neighbours in the ring for a while, each time for twice as long.
func (ls *links) broke(a, b Node) {
	if b.IsZero() {
		return
	}
	k := pairOf(a, b)
	l := ls.bad[k]
	if l == nil {
		l = &badLink{}
		ls.bad[k] = l
	}
	l.count++
	l.until = ls.now
	if l.count >= 2 {
		apart := ls.cfg.Patience << min(l.count-2, 6)
		l.until = ls.now.Add(apart)
		ls.emit(Note{"link", a, fmt.Sprintf("the link between %s and %s broke %d times while both nodes were alive: they will not be ring neighbors for %s", a.ID, b.ID, l.count, apart)})
	}
}

func noneBad(a, b Node) bool { return false }

func (ls *links) isBad(a, b Node) bool {
	l := ls.bad[pairOf(a, b)]
	return l != nil && ls.now.Before(l.until)
}

// forgetOld removes the links that have been usable for a long time.
func (ls *links) forgetOld() {
	maps.DeleteFunc(ls.bad, func(_ pair, l *badLink) bool { return ls.since(l.until) > 8*ls.cfg.Patience })
}

// pair is an unordered pair of nodes.
type pair [2]Node

func pairOf(a, b Node) pair {
	if a.compare(b) > 0 {
		a, b = b, a
	}
	return pair{a, b}
}
