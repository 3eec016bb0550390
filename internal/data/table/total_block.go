package table

import (
	"bytes"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
)

// The evidence required to treat a row as a total, in powers of ten: an ordinary row matches the sums by chance in one of
// 10^proof tables.
const (
	namedProof   = 0   // a field labels the row as a total
	meanProof    = 1.3 // or a mean
	likelyProof  = 2   // a field starts with such a label
	keylessProof = 2.5 // the first column is empty only in this row
	gapProof     = 5   // likewise another column
	bareProof    = 7   // only the numbers suggest it

	likely = 0.4 // fraction of the required evidence that triggers a warning
)

// logarithm is a function that computes log10.
type logarithm func(float64) float64

// logarithmOf returns the logarithm of a numerics version. The last bit of math.Log10 may depend on the processor.
func logarithmOf(version int) logarithm {
	if !numerics.PlatformLogarithm.In(version) {
		return func(x float64) float64 { return fmath.Log(x) / math.Ln10 }
	}
	return math.Log10
}

// numbers describes the numbers of a column in some rows.
type numbers struct {
	n              int
	sum, low, high float64
	step           uint64 // greatest common divisor, in units of 1/perUnit
}

// perUnit is the resolution at which numbers are distinguished, in steps per unit.
const perUnit = 1e4

func (c *numbers) add(v float64) {
	c.merge(&numbers{n: 1, sum: v, low: v, high: v, step: uint64(min(math.Abs(v*perUnit)+0.5, 1<<62))})
}

func (c *numbers) merge(o *numbers) {
	if o.n == 0 {
		return
	}
	if c.n == 0 {
		*c = *o
		return
	}
	c.n += o.n
	c.sum += o.sum
	c.low, c.high = min(c.low, o.low), max(c.high, o.high)
	for rest := o.step; rest != 0 && c.step != 1; { // Euclid's algorithm
		c.step, rest = rest, c.step%rest
	}
}

// blockColumn is a column in a block of rows.
type blockColumn struct {
	read  [2]numbers // parsing 1.234 as a decimal, and as 1234
	empty int        // number of empty fields
}

// block summarizes consecutive rows that contain no total.
type block struct {
	rows    int
	columns []blockColumn
}

func newBlock(width int) *block { return &block{columns: make([]blockColumn, width)} }

func (b *block) add(row []cell) {
	b.rows++
	for k := range row {
		c := &b.columns[k]
		switch {
		case row[k].empty:
			c.empty++
		case row[k].number:
			for r := range c.read {
				c.read[r].add(row[k].value[r])
			}
		}
	}
}

func (b *block) merge(o *block) {
	b.rows += o.rows
	for k := range b.columns {
		c, other := &b.columns[k], &o.columns[k]
		c.empty += other.empty
		for r := range c.read {
			c.read[r].merge(&other.read[r])
		}
	}
}

// cell is a field, with both interpretations if it is a number.
type cell struct {
	value         [2]float64
	places        int // decimals
	empty, number bool
}

func cellOf(field []byte) (c cell) {
	field = column.Trim(field)
	n, ok := column.Parse(field)
	if !ok {
		c.empty = column.IsMissing(field)
		return c
	}
	c.number, c.value = true, [2]float64{n.Value(false), n.Value(true)}
	if i := bytes.LastIndexAny(field, ".,"); i >= 0 {
		c.places = len(field) - i - 1
	}
	return c
}

// verdict is the result of testing a row for being a total.
type verdict uint8

const (
	noTotal verdict = iota
	maybeTotal
	isTotal
)

// judge compares a row with a block.
func (b *block) judge(row []cell, name label, log10 logarithm) verdict {
	if b.rows < 2 {
		return noTotal
	}
	sums, means, misfits := 0, 0, 0
	proof, growth := 0.0, 0.0
	var shares []float64
	for k, c := range row {
		if !c.number {
			continue
		}
		m := b.columns[k].match(c, name, log10)
		switch m.fit {
		case misfit:
			misfits++
			if name == ordinary {
				return noTotal
			}
		case fitsSum:
			sums++
		case fitsMean:
			means++
		}
		growth = max(growth, m.growth)
		if !slices.ContainsFunc(shares, func(s float64) bool { return math.Abs(s-m.share) <= 1e-9*s }) { // a multiple of another column adds no evidence
			shares = append(shares, m.share)
			proof += m.proof
		}
	}
	proof += growth
	need := float64(bareProof)
	switch {
	case name == onlyMean && means > 0:
		need = meanProof
	case name == namesTotal:
		need = likelyProof
	case name != ordinary:
		need = namedProof
	case b.rows < 3:
		return noTotal
	case row[0].empty && b.columns[0].empty == 0:
		need = keylessProof
	case b.hasGap(row):
		need = gapProof
	}
	switch {
	case name == onlyTotal && misfits > 0 && sums <= misfits:
		return maybeTotal
	case sums+means <= misfits, sums == 0 && name != onlyMean:
		return noTotal
	case proof >= need:
		return isTotal
	case proof >= need*likely:
		return maybeTotal
	}
	return noTotal
}

// hasGap reports whether a row is missing a field that all rows of the block have.
func (b *block) hasGap(row []cell) bool {
	for k, c := range row {
		if c.empty && b.columns[k].empty == 0 {
			return true
		}
	}
	return false
}

// fit is how a number compares with those of its column in a block.
type fit uint8

const (
	misfit fit = iota
	fitsSum
	fitsMean
	fitsBoth // such as 0 in a column of zeros, which is no evidence
)

// match is the result of comparing a number with its column.
type match struct {
	fit
	share  float64 // position of the mean within the range; equal for multiples of a column
	proof  float64 // log10 of the number of values it could have had; see namedProof
	growth float64 // log10 of its ratio to the largest value
}

// match compares a number with the sum and the mean of the column.
func (c *blockColumn) match(v cell, name label, log10 logarithm) match {
	for r := range c.read {
		s, x := &c.read[r], v.value[r]
		if s.n == 0 {
			continue
		}
		mean, spread := s.sum/float64(s.n), s.high-s.low
		m := match{share: (mean - s.low) / max(spread, math.SmallestNonzeroFloat64)}
		exact := float64(1e-9 * math.Abs(s.sum))
		if v.places > 0 {
			exact += float64(0.5 * math.Pow10(-v.places))
		}
		most := max(math.Abs(s.low), math.Abs(s.high))
		named := name != ordinary
		switch {
		case math.Abs(x-s.sum) <= exact, named && math.Abs(x-s.sum) <= 1e-3*math.Abs(s.sum):
			m.fit = fitsBoth
			if x != 0 && s.n > 1 && (named || math.Abs(x) > most*(1+1e-9)) { // else it may be the only number that is not 0
				m.fit = fitsSum
				m.proof = log10(spread*perUnit/float64(max(1, s.step)) + 1)
				m.growth = max(0, log10(math.Abs(x)/most))
			}
			return m
		case named && s.n > 2 && x == float64(s.n): // a count
			m.fit, m.proof = fitsSum, 1
			return m
		case name == onlyMean && math.Abs(x-mean) <= max(exact, 1e-3*math.Abs(mean)), !named && v.places > 1 && math.Abs(x-mean) <= exact:
			m.fit, m.proof = fitsMean, log10(float64(spread*math.Pow10(v.places))+1)
			return m
		}
	}
	return match{}
}
