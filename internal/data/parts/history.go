package parts

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// A night remembers a count and a digest of the rows of each time. The digest is a sum over their records, so it does
// not depend on how the rows are stored, nor on columns that the job ignores. It costs no reading: the node that
// decodes a piece adds its digest to the state, from which the next night takes it.

// History is what a night knows of its table and of the nights before it.
type History struct {
	By     []string   `json:"by"`               // as in Cut
	Wait   int        `json:"wait,omitempty"`   // likewise
	Accept []Interval `json:"accept,omitempty"` // likewise
	Coding string     `json:"coding,omitempty"` // as in Cut

	Reached  int  `json:"reached,omitempty"`   // as in supply.Night
	MostRows int  `json:"most_rows,omitempty"` // likewise, of the nights before this one
	Nights   int  `json:"nights,omitempty"`    // that have finished before this one
	Forked   bool `json:"forked,omitempty"`    // the job alone does not give the state before the first period
	Changed  int  `json:"changed,omitempty"`   // the age of the oldest recent time that changed since the last night

	Learned tallies `json:"learned,omitempty"` // the rows of the earlier periods
	Fresh   []Time  `json:"fresh,omitempty"`   // the times of a later night whose rows no night has judged, sorted
	Stock   stock   `json:"stock,omitempty"`   // all parts that were listed

	Ancestors []ancestor `json:"ancestors,omitempty"` // the kept ones, the oldest first; package nights reads them too
}

// An ancestor is a finished night whose final checkpoint has a state that a later model descends from. Each night lists
// them, so that all nodes know where the next one can begin, whichever checkpoints they have.
type ancestor struct {
	Night  supply.Night `json:"night"`
	After  Time         `json:"after"`  // as in the Periods of a night that begins there
	First  int          `json:"first"`  // likewise
	Before int          `json:"before"` // likewise
}

// history returns the history of a first night, without its stock.
func (o Options) history() *History {
	return &History{By: o.Cut.By, Wait: o.Cut.Wait, Accept: o.Cut.Accept, Coding: o.Cut.Coding}
}

func (h *History) isFresh(at Time) bool {
	_, found := slices.BinarySearchFunc(h.Fresh, at, Time.compare)
	return found
}

// A tally identifies some rows, in any order.
type tally struct {
	Rows   int    `json:"n"`
	Digest uint64 `json:"sum,omitempty"` // 0 if it is unknown
}

// The digest of a piece has that of its tally in the upper bits. The others are from its bytes, so that a run also
// notices if rows change places.
const tallyBits = 48

func pieceDigest(sum, ofBytes record.Key) record.Key {
	return sum<<(64-tallyBits) | ofBytes>>tallyBits | 1
}

func tallyOf(g *group, digest uint64) tally { return tally{g.rows, digest >> (64 - tallyBits)} }

// matches reports whether two tallies have the same rows, as far as their digests are known.
func (t tally) matches(other tally) bool {
	return t.Rows == other.Rows && (t.Digest == other.Digest || t.Digest == 0 || other.Digest == 0)
}

// tallies holds the tally of each time.
type tallies map[Time]tally

func (all tallies) add(at Time, more tally) {
	old := all[at]
	sum := tally{Rows: old.Rows + more.Rows}
	if more.Digest != 0 && (old.Rows == 0 || old.Digest != 0) {
		sum.Digest = (old.Digest + more.Digest) % (1 << tallyBits)
	}
	all[at] = sum
}

func (all tallies) times() []Time { return slices.SortedFunc(maps.Keys(all), Time.compare) }

func (all tallies) rows() (rows int) {
	for _, t := range all {
		rows += t.Rows
	}
	return rows
}

// few returns the most rows that are negligible beside those of a usual time.
func (all tallies) few() int {
	const share = 10
	var rows []int
	for _, t := range all {
		rows = append(rows, t.Rows)
	}
	if rows == nil {
		return 0
	}
	slices.Sort(rows)
	return max(1, rows[len(rows)/2]/share)
}

// ages is like agesOf, but counts from the last time that has more than a few rows. Later ones may be misdated.
func (all tallies) ages() map[Time]int {
	times, few := all.times(), all.few()
	for len(times) > 0 && all[times[len(times)-1]].Rows <= few {
		times = times[:len(times)-1]
	}
	return agesOf(times)
}

// until returns a copy without the times after one.
func (all tallies) until(last Time) tallies {
	some := tallies{}
	for at, t := range all {
		if at.compare(last) <= 0 {
			some[at] = t
		}
	}
	return some
}

// A stock describes parts by their [Part.passKey], so that they need not be opened again.
type stock map[record.Key]stocked

type stocked struct {
	Stamp   record.Key `json:"stamp"` // as in Part
	Times   tallies    `json:"times"`
	Undated int        `json:"undated,omitempty"` // its rows without a time
}

// isOpaque reports whether a part was learned by a run without a stock, and could not be read since.
func (s stocked) isOpaque() bool { return s.Stamp == 0 }

// add adds a part whose times are set.
func (s stock) add(p *Part) {
	own := stocked{Stamp: p.Stamp, Times: tallies{}}
	for _, slice := range p.slices {
		if slice.Time == "" {
			own.Undated += slice.Rows
		} else {
			own.Times.add(slice.Time, tally{Rows: slice.Rows})
		}
	}
	s[p.passKey()] = own
}

// setDigests takes the known digests of some groups, which must be all groups of their parts and times.
func (s stock) setDigests(groups []group, digests []uint64) {
	byPart := map[*Part]tallies{}
	for i, g := range groups {
		if byPart[g.part] == nil {
			byPart[g.part] = tallies{}
		}
		byPart[g.part].add(g.time(), tallyOf(&g, digests[i]))
	}
	for p, found := range byPart {
		for at, t := range found {
			if times := s[p.passKey()].Times; times != nil && t.Digest != 0 {
				times[at] = t
			}
		}
	}
}

func (s stock) total() tallies {
	all := tallies{}
	for _, part := range s {
		for at, t := range part.Times {
			all.add(at, t)
		}
	}
	return all
}

func (s stock) undated() (rows int) {
	for _, part := range s {
		rows += part.Undated
	}
	return rows
}

// A pastNight is a [supply.Start] with its list of parts. Its stock has the digests of the start.
type pastNight struct {
	supply.Start
	Binding
	index      int     // among the starts
	done, left []group // before the start's period, and from there on
	learned    tallies // of all nights, once this one has finished
}

func readPastNight(index int, start supply.Start) (*pastNight, error) {
	n := &pastNight{Start: start, index: index, learned: tallies{}}
	if err := decodeBinding(start.Bound, &n.Binding); err != nil {
		return nil, err
	}
	if n.Periods == nil {
		return nil, fmt.Errorf("the run's list of parts has no periods")
	}
	periods, at := n.Periods.cut(n.groups()), start.Period-n.Periods.First
	if at < 0 || at >= len(periods) {
		return nil, fmt.Errorf("the run's list of parts has no period %d", start.Period+1)
	}
	n.done, n.left = slices.Concat(periods[:at]...), slices.Concat(periods[at:]...)
	if n.History == nil {
		return n, nil
	}
	pieces := n.pieces()
	digests := make([]uint64, len(pieces))
	copy(digests, start.Digests)
	n.History.Stock.setDigests(pieces, digests)
	maps.Copy(n.learned, n.History.Learned)
	for i, g := range pieces {
		n.learned.add(g.time(), tallyOf(&g, digests[i]))
	}
	return n, nil
}

// after returns the latest time before the start's period.
func (n *pastNight) after() Time {
	if len(n.done) == 0 {
		return n.Periods.After
	}
	return lastTime(n.done)
}

// excludesAlike reports whether the night has excluded the same times as some intervals do, up to a time.
func (n *pastNight) excludesAlike(exclude []Interval, until Time) bool {
	return coversUntil(exclude, n.Periods.Exclude, until) && coversUntil(n.Periods.Exclude, exclude, until)
}
