package parts

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// A row counts by its own time. A row group is therefore divided into slices, one for each time in it. Usually its
// partition or its bounds show that it has only one. Otherwise the column with the time is read.

// A Slice is the rows of a row group that have one time.
type Slice struct {
	Time  Time `json:"time"`
	Rows  int  `json:"rows"`
	First int  `json:"first"` // they are among the rows [First, End) of the row group
	End   int  `json:"end"`
}

// isScattered reports whether rows of other times lie between those of the slice.
func (s Slice) isScattered() bool { return s.Rows < s.End-s.First }

// slicesOf returns the slices of a row group, in the order of time.
func (p *Part) slicesOf(number int) []Slice {
	rows := p.Rows[number]
	if mixed := p.Mixed[number]; mixed != nil || rows == 0 {
		return mixed
	}
	return []Slice{{Time: p.Times[number].From, Rows: rows, End: rows}}
}

// slices yields the slices of a part, with the numbers of their row groups.
func (p *Part) slices(yield func(int, Slice) bool) {
	for number := range p.Rows {
		for _, s := range p.slicesOf(number) {
			if !yield(number, s) {
				return
			}
		}
	}
}

// hasValidSlices checks the slices of a part that was read from a checkpoint or from another node.
func (p *Part) hasValidSlices() bool {
	left := slices.Clone(p.Rows)
	for number, s := range p.slices {
		isWithin := 0 <= s.First && s.First < s.End && s.End <= p.Rows[number]
		if left[number] -= s.Rows; !isWithin || s.Rows < 1 || s.Rows > s.End-s.First || left[number] < 0 {
			return false
		}
	}
	return true
}

// A clock says where the rows of a part have their time.
type clock struct {
	by        []string          // as in Cut
	partition map[string]string // the values of the part's partitions
}

// column returns the index of the column that gives a piece of the time, or -1 if a partition or nothing gives it.
func (c clock) column(f *footer, name string) int {
	for key := range c.partition {
		if match.SameColumn(key, name) {
			return -1
		}
	}
	return match.Column(f.Columns(), name)
}

// mayBeMixed reports whether the rows of a row group with some bounds may differ in their time.
func (c clock) mayBeMixed(f *footer, number int, bounds Interval) bool {
	return slices.ContainsFunc(c.by, func(name string) bool {
		at := c.column(f, name)
		return at >= 0 && (bounds.From == "" || bounds.From != bounds.To || f.Nulls(number, at) > 0)
	})
}

// divide completes the times of a part, which are those of its footer so far. It stops at a row group that
// checkSlices rejects.
func (t *Table) divide(ctx context.Context, p *Part, f *footer, c clock) error {
	for number, rows := range p.Rows {
		if rows == 0 || !c.mayBeMixed(f, number, p.Times[number]) {
			continue
		}
		times, err := t.readTimes(ctx, p, f, number, c)
		if err != nil {
			return err
		}
		all := times.slices()
		firstDated := max(0, slices.IndexFunc(all, func(s Slice) bool { return s.Time != "" }))
		p.Times[number] = Interval{all[firstDated].Time, all[len(all)-1].Time}
		if len(all) == 1 {
			continue
		}
		if p.Mixed == nil {
			p.Mixed, p.Clock = map[int][]Slice{}, c.partition
		}
		p.Mixed[number] = all
		if len(all) > mostTimes {
			break
		}
	}
	return nil
}

const mostTimes = 20_000 // of a row group: the days of half a century

// checkSlices returns an error if a part has so many times that their tallies would grow with its rows.
func (t *Table) checkSlices(p *Part) error {
	for _, mixed := range p.Mixed {
		if len(mixed) > mostTimes {
			const text = "a row group has more than %d times (periods.by needs dates, Unix times, or coarser " +
				"integers; with numerics: 11, a job takes whole row groups)"
			return t.corrupt(p, fmt.Errorf(text, mostTimes))
		}
	}
	return nil
}

// rowTimes holds the time of each row of a row group.
type rowTimes struct {
	times []Time  // distinct
	index []int32 // in times, by row
}

// readTimes reads the times of the rows in a row group.
func (t *Table) readTimes(ctx context.Context, p *Part, f *footer, number int, c clock) (*rowTimes, error) {
	r := &rowTimes{index: make([]int32, p.Rows[number])}
	for _, name := range c.by {
		extend, at := r.extender(), c.column(f, name)
		if at < 0 {
			text, _ := boundsOf(f, c.partition, name, number)
			value := []byte(text)
			for row := range r.index {
				extend(row, value)
			}
			continue
		}
		column, err := t.downloadColumn(ctx, p, f, number, at)
		if err != nil {
			return nil, err
		}
		if err := f.EachDay(number, column, extend); err != nil {
			return nil, t.corrupt(p, fmt.Errorf("row group %d: %w", number+1, err))
		}
	}
	return r, nil
}

// downloadColumn reads the bytes of one column in a row group.
func (t *Table) downloadColumn(ctx context.Context, p *Part, f *footer, number, at int) (reader.GroupColumn, error) {
	columns := []reader.GroupColumn{{Name: f.Columns()[at], Index: at}}
	err := source.Download(func(dst []byte, off int64) error {
		_, err := t.readAt(ctx, p, dst, off)
		return err
	}, f.Footer, number, columns, new([]byte))
	return columns[0], err
}

// extender returns a function that adds the next piece to the time of a row. It must be called for each row in order.
func (r *rowTimes) extender() func(row int, field []byte) {
	earlier, numbers := r.times, map[Time]int32{}
	r.times = nil
	lastField, lastIndex := "", int32(-1)
	return func(row int, field []byte) {
		if r.index[row] == lastIndex && string(field) == lastField {
			r.index[row] = r.index[row-1]
			return
		}
		lastField, lastIndex = string(field), r.index[row]
		own := timeOf(lastField)
		if earlier != nil {
			own = earlier[lastIndex].with(own)
		}
		if _, isKnown := numbers[own]; !isKnown {
			numbers[own], r.times = int32(len(r.times)), append(r.times, own)
		}
		r.index[row] = numbers[own]
	}
}

// slices returns the slices of the row group, in the order of time.
func (r *rowTimes) slices() []Slice {
	all := make([]Slice, len(r.times))
	for row, i := range r.index {
		s := &all[i]
		if s.Rows == 0 {
			s.Time, s.First = r.times[i], row
		}
		s.Rows, s.End = s.Rows+1, row+1
	}
	slices.SortFunc(all, func(a, b Slice) int { return a.Time.compare(b.Time) })
	return all
}

// addTimes adds the times of the rows to the download of a row group, if some of its slices are scattered.
func (t *Table) addTimes(ctx context.Context, g *group, d *download) (err error) {
	mixed := g.part.Mixed[g.number]
	if d.times != nil || !slices.ContainsFunc(mixed, Slice.isScattered) {
		return nil
	}
	d.times, err = t.readTimes(ctx, g.part, d.footer, g.number, clock{t.History.By, g.part.Clock})
	if err == nil && !slices.Equal(d.times.slices(), mixed) {
		return t.changed(g.part, "has changed")
	}
	return err
}

// A placement says where the rows of some groups go, which share a row group. The groups follow each other, and the
// rows of each are at their positions.
type placement struct {
	first  int   // the first of the rows in the row group
	places []int // of each row from that one to the last; -1 if it is in none of the groups
	rows   int   // of the groups
}

// place returns the placement of some groups of the downloaded row group.
func (d *download) place(groups []group) placement {
	if g := &groups[0]; len(groups) == 1 && !g.slice.isScattered() {
		return placement{g.slice.First + g.skipped, g.positions(), g.rows}
	}
	p, end := placement{first: maxGroupRows}, 0
	members := make([][]int32, len(groups))
	for i := range groups {
		members[i] = d.rowsOf(&groups[i])
		p.first, end = min(p.first, int(members[i][0])), max(end, int(members[i][groups[i].rows-1])+1)
	}
	p.places = slices.Repeat([]int{-1}, end-p.first)
	for i := range groups {
		for k, position := range groups[i].positions() {
			p.places[int(members[i][k])-p.first] = p.rows + position
		}
		p.rows += groups[i].rows
	}
	return p
}

// rowsOf returns the numbers that the rows of a group have in the downloaded row group.
func (d *download) rowsOf(g *group) []int32 {
	rows, isScattered := make([]int32, 0, g.rows), g.slice.isScattered()
	row, skipped := g.slice.First, g.skipped
	if !isScattered {
		row, skipped = row+skipped, 0
	}
	for ; len(rows) < g.rows; row++ {
		switch {
		case isScattered && d.times.index[row] != d.times.index[g.slice.First]:
		case skipped > 0:
			skipped--
		default:
			rows = append(rows, int32(row))
		}
	}
	return rows
}

// read is [reader.Footer.Read] for the rows whose places are at least some number. g is any of the groups. With keep,
// the tables stay valid.
func (p placement) read(
	ctx context.Context, g *group, d *download, least int, keep bool, use func(*reader.Table) error,
) error {
	var isWanted func(int) bool
	if first := g.line() + p.first; keep || p.rows-least < len(p.places) {
		isWanted = func(line int) bool { return p.places[line-first] >= least }
	}
	return d.footer.ReadRows(ctx, g.number, p.first, p.first+len(p.places), d.columns, isWanted, use)
}
