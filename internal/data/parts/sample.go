package parts

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"

	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
)

// The size of the sample. It determines the preprocessing, so it is part of the numerics.
const (
	sampleRows  = 200_000 // that are used
	readPerUsed = 4       // their row groups have at most so many times as many rows, unless two of those have more
	sampleShare = 32      // within these limits, one of so many row groups is read
	mostClasses = 20      // values of the target for which further row groups are read
)

// A span is the least and the greatest value of the target in a row group.
type span struct {
	low, high string
	known     bool
}

func (t *Table) noteBounds(p *Part, f *footer) {
	spans, at := make([]span, len(p.Rows)), match.Column(f.Columns(), t.options.Target)
	for number := range spans {
		if s := &spans[number]; at >= 0 {
			s.low, s.high, s.known = f.Bounds(number, at)
		} else if value, ok := p.Partition[t.options.Target]; ok {
			*s = span{value, value, true}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bounds[p.Name] = spans
}

func (t *Table) trainingGroups() []group {
	return slices.DeleteFunc(t.groups(), func(g group) bool { return g.part.Split != split.Train })
}

// An Order is what the footers tell about the order of a table's target.
type Order string

// The orders.
const (
	Mixed   Order = "mixed"  // the values of all row groups overlap
	Sorted  Order = "sorted" // some row groups have no value in common
	Unknown Order = ""       // the footers have no statistics
)

// Order returns the order of [Options.Target] in the training rows.
func (t *Table) Order() Order {
	var lows, highs []string
	for _, g := range t.trainingGroups() {
		if s := t.bounds[g.part.Name][g.number]; s.known {
			lows, highs = append(lows, s.low), append(highs, s.high)
		}
	}
	if lows == nil {
		return Unknown
	}
	lowest, highest := slices.MinFunc(lows, compareValues), slices.MaxFunc(highs, compareValues)
	constant := 0
	for i := range lows {
		if lows[i] == highs[i] && lowest != highest {
			constant++
		}
	}
	areApart := compareValues(slices.MinFunc(highs, compareValues), slices.MaxFunc(lows, compareValues)) < 0
	if areApart || 2*constant > len(lows) { // a rare class that is sorted to the end need not fill a row group
		return Sorted
	}
	return Mixed
}

// compareValues compares two fields, as numbers if they are.
func compareValues(a, b string) int {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	if errA != nil || errB != nil {
		return cmp.Compare(a, b)
	}
	return cmp.Compare(x, y)
}

// sampleSize returns the most rows that the sample has.
func (t *Table) sampleSize() int { return cmp.Or(t.options.SampleRows, sampleRows) }

// sampledGroups returns the row groups that the sample is drawn from: the first, the last, others at even distances,
// and one for each class that the footers show in none of these.
func (t *Table) sampledGroups() (chosen []group) {
	all := t.trainingGroups()
	each := max(1, t.Len(split.Train)/len(all))
	size := t.sampleSize()
	n := max(2, (size+each-1)/each, min(len(all)/sampleShare, readPerUsed*size/each))
	n = min(n, len(all))
	isChosen, seen, first := make([]bool, len(all)), map[string]bool{}, map[string]int{}
	for k := range n {
		isChosen[k*(len(all)-1)/max(1, n-1)] = true
	}
	for i, g := range slices.Backward(all) {
		if s := t.bounds[g.part.Name][g.number]; s.known {
			for _, value := range [...]string{s.low, s.high} {
				first[value], seen[value] = i, seen[value] || isChosen[i]
			}
		}
	}
	for value, i := range first {
		isChosen[i] = isChosen[i] || !seen[value] && len(first) <= mostClasses
	}
	for i, g := range all {
		if isChosen[i] {
			chosen = append(chosen, g)
		}
	}
	return chosen
}

// Sample returns a fixed sample of the training rows, as the training rows of the records. It has none of the rows
// that testSplit holds out. Sample sets [Part.Sampled], or checks it if the table is bound. It must not be called
// concurrently with other methods.
func (t *Table) Sample(ctx context.Context, testSplit float64) (*source.Records, error) {
	groups, read := t.sampledGroups(), 0
	for _, g := range groups {
		read += g.rows
	}
	held := map[int]int{} // by group.first
	training := t.trainingGroups()
	for i, n := range draw(training, make([]int, len(training)), testSplit, t.Order()) {
		held[training[i].first] = n
	}
	var tables []source.Named
	for _, g := range groups {
		d, err := t.downloadSampled(ctx, &g)
		if err != nil {
			return nil, err
		}
		positions, line := g.positions(), g.line()
		least := max(held[g.first], g.rows-int(int64(g.rows)*int64(t.sampleSize())/int64(read)))
		isWanted := func(at int) bool { return positions[at-line] >= least }
		err = d.footer.Read(ctx, g.number, d.columns, isWanted, func(some *reader.Table) error {
			tables = append(tables, source.Named{Table: some, Path: t.pathOf(g.part), Name: g.part.Name})
			return nil
		})
		if err != nil {
			return nil, t.corrupt(g.part, cmp.Or(ctx.Err(), err))
		}
	}
	return source.Join(tables), nil
}

// downloadSampled downloads all columns of a row group of the sample.
func (t *Table) downloadSampled(ctx context.Context, g *group) (*download, error) {
	d, err := withRetries(ctx, func() (*download, error) { return t.download(ctx, g, t.Columns, new([]byte)) })
	if err != nil {
		return nil, err
	}
	digest := d.digest()
	if known := g.part.Sampled[g.number]; known != 0 && known != digest {
		return nil, t.changed(g.part, "has changed")
	}
	if g.part.Sampled == nil {
		g.part.Sampled = map[int]record.Key{}
	}
	g.part.Sampled[g.number] = digest
	t.options.Kept.put(t, g, d)
	return d, nil
}

// Kept holds the row groups of the sample in memory, so that detecting a table, fitting its preprocessing and training
// on it download them once. A nil Kept keeps nothing.
type Kept struct{ groups sync.Map }

type keptKey struct {
	path, version string
	group         record.Key
}

func (k *Kept) put(t *Table, g *group, d *download) {
	if k != nil {
		k.groups.Store(keptKey{t.pathOf(g.part), t.versions[g.part.Name], g.key()}, d)
	}
}

// take returns some columns of a row group, or nil if it is not kept.
func (k *Kept) take(t *Table, g *group, columns []string) *download {
	if k == nil {
		return nil
	}
	found, ok := k.groups.Load(keptKey{t.pathOf(g.part), t.versions[g.part.Name], g.key()})
	if !ok {
		return nil
	}
	all := found.(*download)
	d := &download{footer: all.footer}
	for _, name := range columns {
		i := slices.IndexFunc(all.columns, func(c reader.GroupColumn) bool { return c.Name == name })
		if i < 0 {
			return nil
		}
		d.columns = append(d.columns, all.columns[i])
	}
	return d
}

// Release frees the memory.
func (k *Kept) Release() {
	if k != nil {
		k.groups.Clear()
	}
}
