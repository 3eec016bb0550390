package parts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

func (t *Table) trainingGroups() []group {
	return slices.DeleteFunc(t.groups(), func(g group) bool { return g.part.Split != split.Train })
}

// sampleSize returns the most rows that the sample has.
func (t *Table) sampleSize() int { return cmp.Or(t.options.SampleRows, sampleRows) }

// isNarrow reports whether the rule numerics.NarrowSample applies.
func (t *Table) isNarrow() bool { return numerics.NarrowSample.In(t.options.Format.Numerics) }

// Values returns some values that the partitions and the footers show in a column of the training parts. The sample may
// lack them.
func (t *Table) Values(column string) []string {
	if t.isNarrow() || t.Filtered && !t.isPartition(column) { // a bound may be that of an unselected row
		return nil
	}
	return t.statistics.of(column).values
}

// Selected estimates the share of the training rows that the filter selects, from a result of [Table.Sample].
func (t *Table) Selected(sample *source.Records) float64 {
	rows := 0
	for _, g := range t.selectableGroups() {
		rows += g.rows
	}
	return float64(rows) / float64(t.Len(split.Train)) * float64(len(sample.Train)) / float64(sample.Len())
}

// sampledColumns returns the columns that are read for the sample. The others are empty in it.
func (t *Table) sampledColumns() []string {
	return slices.DeleteFunc(slices.Clone(t.Columns), t.options.Format.Skips)
}

// Sample returns a fixed sample of the selected training rows, as the training rows of the records. It has none of the
// rows that testSplit holds out. Sample sets [Part.Sampled], or checks it if the table is bound. It must not be called
// concurrently with other methods.
func (t *Table) Sample(ctx context.Context, testSplit float64) (*source.Records, error) {
	picks, columns := t.picks(testSplit), t.sampledColumns()
	var tables []source.Named
	err := parallel.Ahead(ctx, len(picks), downloadsAtOnce(picks), func(i int) (*download, error) {
		g := &picks[i].group
		return source.WithRetries(ctx, func() (*download, error) { return t.download(ctx, g, columns, new([]byte)) })
	}, func(i int, d *download) error {
		some, err := t.decodePick(ctx, &picks[i], d)
		tables = append(tables, some...)
		return err
	})
	if err != nil {
		return nil, err
	}
	sample := source.Join(tables)
	if err := sample.Restrict(ctx, t.options.Filter, false); err != nil {
		return nil, err
	}
	if len(sample.Train) == 0 && sample.Omitted > 0 {
		const text = "%s: where selects none of the %d rows in the sample (change where, or remove in_place)"
		return nil, fmt.Errorf(text, t.options.Path, sample.Omitted)
	}
	return sample, nil
}

// picks returns the row groups of the sample. Their quotas leave out the test rows.
func (t *Table) picks(testSplit float64) []pick {
	choose := t.choose
	if t.isNarrow() {
		choose = t.chooseNarrowly
	}
	held := map[int]int{} // by group.first
	training := t.trainingGroups()
	for i, n := range t.draw(training, make([]int, len(training)), testSplit, t.Order()) {
		held[training[i].first] = n
	}
	picks := choose()
	for i, p := range picks {
		picks[i].quota = min(p.quota, p.rows-held[p.first])
	}
	return picks
}

// sampleBytes bounds the row groups that are being downloaded, and also those that are kept.
func sampleBytes() int64 { return min(256<<20, memlimit.Bytes()/16) }

func downloadsAtOnce(picks []pick) int {
	largest := int64(1)
	for _, p := range picks {
		largest = max(largest, p.part.Size/int64(len(p.part.Rows)))
	}
	return int(max(1, min(requests, sampleBytes()/largest)))
}

// decodePick records the digest of a row group of the sample, and returns the rows that it gives.
func (t *Table) decodePick(ctx context.Context, p *pick, d *download) (tables []source.Named, _ error) {
	digest := d.digest()
	if known := p.part.Sampled[p.number]; known != 0 && known != digest {
		return nil, t.changed(p.part, "has changed")
	}
	if p.part.Sampled == nil {
		p.part.Sampled = map[int]record.Key{}
	}
	p.part.Sampled[p.number] = digest
	t.options.Kept.put(t, &p.group, d)
	columns, read := make([]reader.GroupColumn, len(t.Columns)), d.columns
	for i, name := range t.Columns {
		columns[i] = reader.GroupColumn{Name: name, Index: -1}
		if len(read) > 0 && read[0].Name == name {
			columns[i], read = read[0], read[1:]
		}
	}
	const keep = true
	placed, all := d.place([]group{p.group}), &download{footer: d.footer, columns: columns}
	err := placed.read(ctx, &p.group, all, p.rows-p.quota, keep, func(some *reader.Table) error {
		tables = append(tables, source.Named{Table: some, Path: t.pathOf(p.part), Name: p.part.Name})
		return nil
	})
	if err != nil {
		return nil, t.corrupt(p.part, cmp.Or(ctx.Err(), err))
	}
	return tables, nil
}

// Kept holds the row groups of the sample in memory, so that detecting a table, fitting its preprocessing and training
// on it download them once, as far as they fit. A nil Kept keeps nothing.
type Kept struct {
	groups sync.Map
	bytes  atomic.Int64
}

type keptKey struct {
	path, version string
	group         record.Key
}

func (k *Kept) put(t *Table, g *group, d *download) {
	if k == nil || k.bytes.Load() >= sampleBytes() {
		return
	}
	if _, isKept := k.groups.LoadOrStore(keptKey{t.pathOf(g.part), t.versions[g.part.Name], g.key()}, d); !isKept {
		for _, c := range d.columns {
			k.bytes.Add(int64(len(c.Content)))
		}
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
	d := &download{footer: all.footer, times: all.times}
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
		k.bytes.Store(0)
	}
}
