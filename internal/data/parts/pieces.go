package parts

import (
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/data/record"
)

// A period often has a single row group, whose shards belong to different nodes. A set therefore cuts the slices of a
// period into pieces of consecutive rows, each of which is shuffled and cached by itself:
//
//	slices   │ Monday                      │ Tuesday         │
//	pieces   │     │     │     │     │     │     │     │     │
//	shards   │ node 1        │ node 2        │ node 3        │
//
// A node downloads the row group, but decodes only the pages of its pieces, and neighboring pieces in one pass.

// These sizes determine the order of the rows, so they are part of the numerics.
const (
	piecesPerPeriod = 32
	fewestPieceRows = 256
)

// pieces returns the groups of a [Set].
func (b *Binding) pieces() (all []group) {
	if b.History == nil {
		return b.groups()
	}
	for _, period := range b.Periods.cut(b.groups()) {
		rows, count := rowsIn(period), piecesPerPeriod
		for count > 1 && rows/count < fewestPieceRows {
			count /= 2
		}
		for _, g := range period {
			for k := 1; k < count; k++ {
				n := period[0].first + int(int64(k)*int64(rows)/int64(count)) - g.first
				if min(n, g.rows-n) >= fewestPieceRows/2 {
					piece := g
					piece.rows = n
					all = append(all, piece)
					g.first, g.skipped, g.rows = g.first+n, g.skipped+n, g.rows-n
				}
			}
			all = append(all, g)
		}
	}
	return all
}

// sharedGroups holds what the loads of pieces with the same row group share.
type sharedGroups struct {
	turns sync.Map // a *sync.Mutex for each groupName

	mu     sync.Mutex
	recent []sharedDownload // the oldest first
}

type sharedDownload struct {
	*download
	name  groupName
	bytes int
}

// awaitTurn waits until no other piece of a row group is being loaded. That load may include this piece.
func (s *sharedGroups) awaitTurn(g *group) (done func()) {
	turn, _ := s.turns.LoadOrStore(g.name(), new(sync.Mutex))
	turn.(*sync.Mutex).Lock()
	return turn.(*sync.Mutex).Unlock
}

// find returns a recent download of a row group, or nil.
func (s *sharedGroups) find(g *group) *download {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := slices.IndexFunc(s.recent, func(d sharedDownload) bool { return d.name == g.name() }); at >= 0 {
		return s.recent[at].download
	}
	return nil
}

// keep adds a download, and drops the oldest ones for which there is no room.
func (s *sharedGroups) keep(d sharedDownload) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, room := len(s.recent), int(sampleBytes()/4)-d.bytes
	for ; first > 0 && s.recent[first-1].bytes <= room && len(s.recent)-first < loadShares; first-- {
		room -= s.recent[first-1].bytes
	}
	s.recent = append(slices.Delete(s.recent, 0, first), d)
}

// downloadShared is [Set.download] for a piece.
func (s *Set) downloadShared(g *group) (*download, error) {
	if d := s.shared.find(g); d != nil {
		return d, nil
	}
	var memory []byte
	d, err := s.table.download(s.life, g, s.usedColumns(), &memory)
	if err == nil {
		s.shared.keep(sharedDownload{d, g.name(), cap(memory)})
	}
	return d, err
}

// awaitedWith returns the range of the groups around one that share its row group, and wait to be loaded.
func (s *Set) awaitedWith(group int) (lo, hi int) {
	isAwaited := func(i int) bool {
		if i < 0 || i == len(s.groups) || s.groups[i].name() != s.groups[group].name() {
			return false
		}
		name := s.fileOf(i, false)
		s.mu.Lock()
		isLoading := s.loads[name] != nil
		s.mu.Unlock()
		return isLoading && !s.cache.has(name)
	}
	lo, hi = group, group+1
	for isAwaited(lo - 1) {
		lo--
	}
	for isAwaited(hi) {
		hi++
	}
	return lo, hi
}

// decodeWithNeighbors fills w.records with the records of a group, followed by a review. It puts those of its awaited
// neighbors into the cache.
func (s *Set) decodeWithNeighbors(group int, from *download, w *workspace) (record.Key, error) {
	lo, hi := s.awaitedWith(group)
	all, found, err := s.decode(s.life, s.groups[lo:hi], from, w)
	for i := lo; i < hi && err == nil; i++ {
		if i != group {
			err = s.cache.put(s.fileOfVersion(i, false, from.version), all[i-lo].digest, all[i-lo].records)
		}
	}
	if err != nil {
		return 0, err
	}
	own := all[group-lo]
	if group > lo {
		copy(w.records, own.records)
	}
	for i := range found.Tallies {
		found.Tallies[i].Row += s.groups[group].first
	}
	text, err := found.encode()
	w.records = append(w.records[:len(own.records)], text...)
	return own.digest, err
}
