// Package parts reads a table of Parquet parts where it lies, in a folder or a bucket, one row group at a time. Opening
// it reads only the footers and a sample, so the table may be larger than any node's memory and disk.
//
//	catalog ─► footers ─► Table ─► a sample ─► the preprocessing ─┐
//	                        └─► row group ─► records, shuffled ───┴─► Set ─► cache ─► Rows ─► Batch
//	                                 another node's Set ──────────────┘
//
// The rows of a row group are stored in a random order that depends only on its part. A row's place in that order is
// its position. Any range of positions is therefore a random sample of the row group, and is read at once.
//
// # Files
//
//	table.go, bind.go       the parts to which a run is bound; taking them from the catalog
//	download.go             reading their bytes, and noticing changes
//	access.go               checking that a machine can read them, and waiting until it can
//	time.go, slices.go      the time of a row; the rows of a row group that have one time
//	periods.go, pieces.go   cutting a table into periods, and these into pieces for the nodes
//	history.go, survey.go   the rows that the nights have learned; those that the table has now
//	nights*.go, timeline.go where the next night begins; finding the periods for a first job
//	statistics.go, where.go what their footers say about the values
//	sample.go, choice.go    the rows from which the preprocessing is fitted; their row groups
//	rows.go, batch.go       the splits, and the samples in them
//	view.go                 what package supply asks of them
//	representatives.go      the few samples that stand for a split
//	set.go, decode.go       loading a row group; its records
//	fetch.go, peers.go      where they come from; copying them between nodes
//	review.go               the warnings on its values
//	cache.go, cache_*.go    the records on this node; their open files; their share of the disk
package parts

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/format/objects"
)

// A Part is a Parquet file of a table.
type Part struct {
	Name      string            `json:"name"` // slash-separated, and relative to the folder
	Size      int64             `json:"size"`
	Footer    record.Key        `json:"footer"` // the digest of the footer
	Rows      []int             `json:"rows"`   // of each row group
	Split     split.Split       `json:"split"`
	Partition map[string]string `json:"partition,omitempty"`

	// Content is the digest of some bytes of the first and the last page. It distinguishes parts with equal footers, and
	// is 0 if the run began before that was stored.
	Content record.Key `json:"content,omitempty"`

	// Sampled holds the digests of the row groups from which the preprocessing was fitted, by their number in the part.
	Sampled map[int]record.Key `json:"sampled,omitempty"`

	Times []Interval `json:"times,omitempty"` // of each row group, if the table has periods

	// These are set only if the binding has a History.
	Mixed map[int][]Slice   `json:"mixed,omitempty"` // of the row groups with several times, by their number
	Clock map[string]string `json:"clock,omitempty"` // with Mixed, the values of all partitions
	Stamp record.Key        `json:"stamp,omitempty"` // changes if the part is written again with the same size
}

// A Binding lists the parts of a table. A run stores it, and reads no other parts.
type Binding struct {
	Columns []string `json:"columns"` // the partitions, and then the columns of all parts
	Parts   []Part   `json:"parts"`

	Filtered bool `json:"filtered,omitempty"` // where selects rows within the parts

	Periods *Periods `json:"periods,omitempty"` // nil unless the table is learned in the order of time
	History *History `json:"history,omitempty"` // set with Periods, except under numerics.TimesOfRowGroups

	// Accept is that of the Cut, if there is no History.
	Accept []Interval `json:"accept,omitempty"`
}

// Fingerprint identifies the rows and their order. It does not depend on the names of the parts.
func (b *Binding) Fingerprint() [sha256.Size]byte {
	h := sha256.New()
	fmt.Fprintf(h, "dlnode parts 1\n%q\n", b.Columns)
	for _, p := range b.Parts {
		fmt.Fprintf(h, "%d %d %d %d %q %v\n", p.Size, p.Footer, p.Rows, p.Split, p.Partition, p.Sampled)
	}
	b.hashPeriods(h)
	return [sha256.Size]byte(h.Sum(nil))
}

// hashPeriods adds the periods to a hash, if there are any.
func (b *Binding) hashPeriods(h io.Writer) {
	if b.Periods == nil {
		return
	}
	fmt.Fprintf(h, "%v\n", *b.Periods)
	for _, p := range b.Parts {
		fmt.Fprintf(h, "%q %q %d\n", p.Name, p.Times, p.Content)
		if p.Mixed != nil {
			fmt.Fprintf(h, "%v\n", p.Mixed)
		}
	}
	if b.History != nil {
		fmt.Fprintf(h, "%v\n", *b.History)
	}
	if len(b.Accept) > 0 {
		fmt.Fprintf(h, "%v\n", b.Accept)
	}
}

// Len returns the number of rows in the parts of a split.
func (b *Binding) Len(s split.Split) (n int) {
	for _, p := range b.Parts {
		for i := 0; p.Split == s && i < len(p.Rows); i++ {
			if b.Periods == nil {
				n += p.Rows[i]
				continue
			}
			for _, slice := range p.slicesOf(i) {
				if b.Periods.has(slice.Time) {
					n += slice.Rows
				}
			}
		}
	}
	return n
}

// validate checks a binding that was read from a checkpoint or from another node.
func (b *Binding) validate() error {
	for _, p := range b.Parts {
		isInvalid := func(rows int) bool { return rows < 0 || rows > maxGroupRows }
		below := "./" + p.Name // in a bucket, a second slash may follow the folder
		if !filepath.IsLocal(filepath.FromSlash(below)) || slices.ContainsFunc(p.Rows, isInvalid) {
			return fmt.Errorf("the list of parts is invalid at %q", p.Name)
		}
	}
	if !b.hasValidPeriods() {
		return errors.New("the list of periods is invalid")
	}
	if b.Len(split.Train) == 0 {
		return errors.New("the table has no training rows")
	}
	return nil
}

// maxGroupRows bounds the rows of a row group, all of which are in memory while it is decoded.
const maxGroupRows = 1 << 26

// A group is a row group that has rows. In a table with periods, it may be a slice of one, or a piece of a slice.
type group struct {
	part   *Part
	number int // in the part
	rows   int
	first  int // the rows of the table before it

	slice   Slice // zero without periods
	skipped int   // the rows of the slice before those of a piece
}

func (g *group) name() groupName { return groupName{g.part.Name, g.number} }

// isWhole reports whether the group has all rows of its row group.
func (g *group) isWhole() bool { return g.rows == g.part.Rows[g.number] }

func (g *group) String() string { return fmt.Sprintf("row group %d of %s", g.number+1, g.part.Name) }

// key returns the key of the record at position 0, which also seeds the order of the rows.
func (g *group) key() record.Key { return g.part.Footer.With(record.Key(g.number)) | 1 }

// positions returns the position of each row.
func (g *group) positions() []int {
	seed := g.key()
	if !g.isWhole() {
		seed = seed.With(record.Key(g.slice.First)).With(record.Key(g.skipped))
	}
	return split.Permutation(uint64(seed), 0, g.rows)
}

// line returns the number in the part of the row group's first row, from 1.
func (g *group) line() int {
	line := 1
	for _, rows := range g.part.Rows[:g.number] {
		line += rows
	}
	return line
}

func (b *Binding) groups() (all []group) {
	if b.Periods != nil {
		return b.Periods.arrange(b.Parts)
	}
	first := 0
	for i := range b.Parts {
		for number, rows := range b.Parts[i].Rows {
			if rows > 0 {
				all = append(all, group{part: &b.Parts[i], number: number, rows: rows, first: first})
				first += rows
			}
		}
	}
	return all
}

// Options say which table to open.
type Options struct {
	Path       string                                      // a file, a folder, a pattern or s3://BUCKET/PREFIX
	Bucket     func(address string) (objects.Store, error) // opens a bucket
	Bound      []byte                                      // a Binding as JSON; nil takes the parts that are there
	Partitions bool                                        // partitions are columns
	Target     string                                      // the column whose order is of interest; may be empty
	Needs      source.Needs                                // of a trained model
	Filter     schema.Filter                               // selects the rows
	Format     reader.Options
	Cut        *Cut  // nil unless the table is cut into periods
	Kept       *Kept // may be nil
	Log        *slog.Logger
	SampleRows int // for tests: replaces sampleRows, unless it is 0
}

func (o Options) location() source.Location {
	return source.Location{Path: o.Path, Bucket: o.Bucket, Numerics: o.Format.Numerics}
}

// A Table is a [Binding] whose parts can be read. It is safe for concurrent use.
type Table struct {
	Binding
	Notes      diag.Log // on the files
	Partitions []string // the keys of the partitions, whether or not they are columns
	Others     []string // Parquet files that are there, but not in Options.Bound

	options    Options
	store      objects.Store
	versions   map[string]string // of the parts when they were listed, by name
	bounds     map[string][]span // of the target in each row group, by the name of the part
	statistics statistics
	unselected map[groupName]bool // by their bounds
	unreadable map[string]error   // see openCatalog; by the name of the part

	// These are set if the parts were listed to cut them into periods.
	stored map[string][]string // the columns of each part, by its name
	fitted *Table              // see ForFit

	mu      sync.Mutex
	footers map[string]*footer // of some parts, by name
}

// ErrNotParquet is wrapped by the error for a table that has other files.
var ErrNotParquet = errors.New("only Parquet files are read in place")

func newTable(o Options) *Table {
	return &Table{
		options: o, versions: map[string]string{}, bounds: map[string][]span{}, footers: map[string]*footer{},
		unselected: map[groupName]bool{}, stored: map[string][]string{},
	}
}

// Open lists the parts of a table, and reads their footers.
func Open(ctx context.Context, o Options) (*Table, error) {
	t := newTable(o)
	bind := t.bind
	switch {
	case o.Bound != nil:
		bind = t.bindAgain
	case o.Cut != nil:
		bind = t.bindPeriods
	}
	if err := bind(ctx); err != nil {
		return nil, err
	}
	if err := t.validate(); err != nil {
		return nil, fmt.Errorf("%s: %w", o.Path, err)
	}
	return t, nil
}

// AreAt reports whether a local path names a table of Parquet files.
func AreAt(path string) bool {
	_, err := Open(context.Background(), Options{Path: path})
	return err == nil
}

func (p *Part) hasRows() bool {
	return slices.ContainsFunc(p.Rows, func(rows int) bool { return rows > 0 })
}

// String returns the path or the URL of the folder.
func (t *Table) String() string { return t.store.String() }

func (t *Table) pathOf(p *Part) string { return t.store.String() + "/" + p.Name }

// Version identifies the parts as they were listed. It changes when one of them is written again.
func (t *Table) Version() [sha256.Size]byte {
	h := sha256.New()
	for _, p := range t.Parts {
		fmt.Fprintf(h, "%q %d %q %d %q\n", p.Name, p.Footer, t.versions[p.Name], p.Split, p.Partition)
	}
	fmt.Fprintf(h, "%q\n", t.Columns)
	t.hashPeriods(h)
	return [sha256.Size]byte(h.Sum(nil))
}
