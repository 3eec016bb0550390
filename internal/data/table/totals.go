package table

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parallel"
)

// This file finds total and subtotal rows below, above or between the data. A row is dropped only if its numbers prove it: they
// are the sums (or means) of the rows since the last total, or of several such blocks, and a match by chance is unlikely. The
// evidence required depends on other hints: a label such as Total, or a missing key. A row that is only probably a total is kept,
// with a warning.

// In tables of up to smallTable rows, every row is tested. In larger ones, only rows that look like totals are.
const smallTable = 1 << 15

// dropTotals removes total and subtotal rows.
func (t *Table) dropTotals(ctx context.Context) error {
	n := t.Len()
	if n < 3 || t.width < 2 && n < 4 {
		return nil
	}
	f := &totalFinder{Table: t, rows: map[int]verdict{}}
	if n > smallTable {
		if f.only = f.suspects(ctx); len(f.only) == 0 {
			return f.err
		}
	}
	f.find(func(i int) int { return i })
	if f.mayStandAbove() {
		f.find(func(i int) int { return n - 1 - i })
	}
	if f.err == nil {
		f.drop()
	}
	return f.err
}

// warnTotals warns about the rows that look like totals in a block of a [Stream], which lacks the earlier rows that would prove them.
// These are the rows with the label of a total and, in the last block, a last row without a key.
func (t *Table) warnTotals(last bool) {
	f := &totalFinder{Table: t, rows: map[int]verdict{}}
	for i, at := range t.starts {
		if f.mayBeTotal(i) && (t.text[at] != t.format.sep || last && i == t.Len()-1) {
			f.rows[i] = maybeTotal
		}
	}
	f.drop()
}

// totalFinder finds total and subtotal rows.
type totalFinder struct {
	*Table
	only   []int // candidate rows, sorted; nil for all
	rows   map[int]verdict
	fields [][]byte
	cells  []cell
	err    error // the first error, which makes the verdicts invalid
}

// read splits a row and returns its label. A row that cannot be read sets f.err and counts as empty.
func (f *totalFinder) read(i int) (name label) {
	var err error
	if f.fields, err = f.Row(i, f.fields); err != nil {
		f.fields, f.err = make([][]byte, f.width), cmp.Or(f.err, err)
	}
	f.cells = slices.Grow(f.cells[:0], len(f.fields))
	first := true
	for _, field := range f.fields {
		c := cellOf(field)
		f.cells = append(f.cells, c)
		if c.empty {
			continue
		}
		if !c.number {
			if l := labelOf(field); first || l == onlyTotal {
				name = max(name, l)
			}
		}
		first = false
	}
	return name
}

// find compares each row with the blocks before it. at(i) is the i-th row in scan order.
func (f *totalFinder) find(at func(i int) int) {
	p := &history{now: newBlock(f.width), all: newBlock(f.width), log10: logarithmOf(f.version)}
	left := len(f.only)
	for i := range f.Len() {
		row := at(i)
		name := f.read(row)
		_, suspect := slices.BinarySearch(f.only, row)
		if (suspect || f.only == nil) && f.rows[row] != isTotal {
			if v := p.judge(f.cells, name); v != noTotal {
				f.rows[row] = max(v, f.rows[row])
			}
		}
		if f.rows[row] == isTotal {
			p.close()
		} else {
			p.now.add(f.cells)
			p.all.add(f.cells)
		}
		if suspect {
			if left--; left == 0 {
				return
			}
		}
	}
}

// history holds the rows scanned so far, which a total may sum.
type history struct {
	now    *block   // since the last total
	closed []*block // between earlier totals
	all    *block
	log10  logarithm
}

func (p *history) close() {
	if p.now.rows > 0 {
		p.closed = append(p.closed, p.now)
		p.now = newBlock(len(p.now.columns))
	}
}

// judge compares a row with the rows since the last total, with them and the block before, and so on, and with all.
func (p *history) judge(row []cell, name label) verdict {
	v := p.now.judge(row, name, p.log10)
	if v == isTotal || len(p.closed) == 0 {
		return v
	}
	if v = max(v, p.all.judge(row, name, p.log10)); v == isTotal || name == ordinary && !row[0].empty {
		return v
	}
	const most = 64 // maximum number of blocks in a partial total
	sum := newBlock(len(row))
	sum.merge(p.now)
	for _, b := range slices.Backward(p.closed[max(0, len(p.closed)-most):]) {
		sum.merge(b)
		if v = max(v, sum.judge(row, name, p.log10)); v == isTotal {
			return v
		}
	}
	return v
}

// nearby is how many rows a total is compared with at first.
const nearby = 2

// exceeds reports whether the numbers of a row are at least the sums of the next rows in a direction.
func (f *totalFinder) exceeds(row, step int) bool {
	f.read(row)
	total := slices.Clone(f.cells)
	sums := newBlock(f.width)
	for k := 1; k <= nearby; k++ {
		if i := row + k*step; i >= 0 && i < f.Len() {
			f.read(i)
			sums.add(f.cells)
		}
	}
	some := false
	for k, c := range total {
		if s := &sums.columns[k].read; c.number && s[0].n > 0 && min(s[0].low, s[1].low) >= 0 {
			if c.value[0] < s[0].sum && c.value[1] < s[1].sum {
				return false
			}
			some = true
		}
	}
	return some
}

// mayStandAbove reports whether totals may precede the rows that they sum.
func (f *totalFinder) mayStandAbove() bool {
	return f.rows[0] != isTotal && (f.read(0) != ordinary || f.exceeds(0, 1))
}

// suspects returns the candidate totals of a large table. Labeled rows, rows without a key, and the first and last row qualify if
// their numbers are large enough.
func (f *totalFinder) suspects(ctx context.Context) []int {
	const piece = 1 << 16
	n := f.Len()
	var all []int
	f.err = parallel.Ordered(ctx, (n+piece-1)/piece, func(k int) (some []int, _ error) {
		for i := k * piece; i < min(n, (k+1)*piece); i++ {
			if f.mayBeTotal(i) {
				some = append(some, i)
			}
		}
		return some, nil
	}, func(_ int, some []int) error {
		all = append(all, some...)
		return nil
	})
	if f.err != nil {
		return nil
	}
	const usual = 100 // if more than one row in this many matches, the hint is meaningless
	if len(all) > n/usual {
		all = nil
	}
	return slices.DeleteFunc(slices.Compact(slices.Concat([]int{0}, all, []int{n - 1})), func(i int) bool {
		return f.read(i) != onlyMean && !f.exceeds(i, -1) && !f.exceeds(i, 1)
	})
}

// mayBeTotal reports whether the first field of a row is empty or is the label of a total.
func (f *totalFinder) mayBeTotal(i int) bool {
	row := f.text[f.starts[i]:]
	if row[0] == f.format.sep {
		return true
	}
	if row[0]-'0' <= 9 || row[0] == '-' {
		return false
	}
	const longest = 80
	end := bytes.IndexByte(row[:min(len(row), longest)], f.format.sep)
	return end > 0 && labelOf(bytes.Trim(row[:end], `"`)) != ordinary
}

// drop removes the totals that were found, and reports them.
func (f *totalFinder) drop() {
	judged := map[verdict][]int{}
	for _, i := range slices.Sorted(maps.Keys(f.rows)) {
		judged[f.rows[i]] = append(judged[f.rows[i]], i)
	}
	sure, unsure := judged[isTotal], judged[maybeTotal]
	const usual = 10 // if more than one row in this many matches, the labels are ordinary values
	if len(unsure) > 0 && len(unsure) <= max(1, f.Len()/usual) {
		f.notes.Warn("possible totals in %s, kept as data: %s", f.linesOf(unsure), f.excerpt(unsure[0]))
	}
	if len(sure) > 0 {
		text := fmt.Sprintf("skipped totals in %s: %s", f.linesOf(sure), f.excerpt(sure[0]))
		f.notes = append(f.notes, diag.Note{Warning: true, Skipped: len(sure), Text: text})
		f.remove(f.text, sure)
	}
}

// linesOf formats the line numbers of rows.
func (t *Table) linesOf(rows []int) string {
	const most = 10
	var lines []string
	for _, i := range rows[:min(len(rows), most)] {
		lines = append(lines, strconv.Itoa(t.Line(i)))
	}
	if len(rows) == 1 {
		return "line " + lines[0]
	}
	if more := len(rows) - most; more > 0 {
		lines = append(lines, fmt.Sprintf("%d more", more))
	}
	return "lines " + strings.Join(lines[:len(lines)-1], ", ") + " and " + lines[len(lines)-1]
}

// excerpt returns the beginning of a row's text, in quotes.
func (t *Table) excerpt(i int) string {
	row, _ := line(t.text[t.starts[i]:])
	return strconv.Quote(short(row))
}
