// Package supply is what training and evaluation ask of any dataset, beyond single samples: a batch, samples that
// represent it, how it is stored, and the state of its cache.
//
// Most datasets know all their samples once they are open, and get trivial answers (plain.go). A dataset that decodes
// groups of samples on demand, such as the row groups of package parts, gives its own. Its content becomes known only
// while it is read, so a sample may turn out to be skipped, and a group to have changed.
package supply

import (
	"context"
	"crypto/sha256"
	"errors"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/record"
)

// A Dataset is a dataset.Dataset.
type Dataset interface{ Len() int }

// A Supply belongs to one dataset. Its Layout, Versions and Cache cover the data that the dataset is a view of. It is
// safe for concurrent use.
type Supply struct {
	Samples
	Layout
	Versions Versions
	Cache    Cache
	InBucket bool // the samples are packed, and this node downloads them from a bucket
}

// Of returns the supply of a dataset, which is [Plain] unless the dataset has a method Supply. It reads nothing.
func Of(d Dataset) Supply {
	if own, ok := d.(interface{ Supply() Supply }); ok {
		return own.Supply()
	}
	return Plain()
}

// ErrSkipped is the result of reading a sample that the job leaves out. The sample keeps its place in the order, since
// a node does not know the samples that it has not read.
var ErrSkipped = errors.New("the row is skipped")

// ErrBroken matches the error for a file that has changed, is gone or is corrupt. Reading it again would not help.
var ErrBroken = errors.New("the data has changed or is corrupt")

// An OtherSampleError reports that the data, as it was when it was opened, is not what the run's preprocessing was
// fitted to. A process that is given the fit notices that only when it reads the group.
type OtherSampleError struct{ Err error }

func (e OtherSampleError) Error() string { return e.Err.Error() }

// Unwrap returns the cause, which matches [ErrBroken].
func (e OtherSampleError) Unwrap() error { return e.Err }

// BindsFit reports whether [Layout.Binding] includes the fitted preprocessing in a numerics version.
func BindsFit(version int) bool { return !numerics.UnstoredFit.In(version) }

// Samples finds samples of a dataset, by their indices in it.
type Samples interface {
	// Representatives returns wanted, or at most as many other samples that are cheaper to read. Any prefix of those is
	// spread over the dataset. None of them is skipped.
	Representatives(ctx context.Context, wanted []int) ([]int, error)
	// Screen finds out what opening the dataset has not. It may read all samples.
	Screen(ctx context.Context) (Screening, error)
	// ReadAhead begins to load the samples [lo, hi), and reports whether they are loaded.
	ReadAhead(lo, hi int) (isLoaded bool)
	// Origins returns the file and the line of each sample by its ID, or nil if only parsing the files would tell.
	Origins() map[uint64]string
}

// A Screening is the result of [Samples.Screen].
type Screening struct {
	Skipped []bool   // by sample; may be nil if none is skipped
	Notes   diag.Log // on the skipped samples, and on values that are unlike those of training
}

// A Layout says how the samples are stored. It is zero for data without groups.
type Layout struct {
	Groups     int     // their number in all splits
	Starts     []int   // the first sample of each group; consecutive samples of a group are read at once
	Order      Order   // of the target among the groups
	Unselected float64 // the estimated share of the samples that are skipped because where does not select them

	Periods *Periods // nil unless the data is learned in the order of time

	DrawsValidation bool // the held-out samples are the job's validation.split, and not files of their own

	Binding []byte            // opens the same data again, as dataset.Env.Parts
	Digest  [sha256.Size]byte // identifies the files
	Files   []string
	Spans   []record.Span // stand for the keys of the records, which are too many to list
}

// An Order is what is known about the order of the target without reading the samples.
type Order string

// The orders.
const (
	Mixed   Order = "mixed"  // the values of all groups overlap
	Sorted  Order = "sorted" // some groups have no value in common
	Unknown Order = ""       // the files have no statistics
)

// Versions keeps a run on one version of each group. Its errors match [ErrBroken], and name the file.
type Versions interface {
	// Require makes reads fail unless each group has its [Digest.Value], of which 0 is unknown. It must be called
	// before the data is read concurrently.
	Require(digests []uint64)
	// Changed returns the error for a group that has another digest than before.
	Changed(group int) error
	// Reject is like Changed, and also removes the group from the cache, since the user may restore its file.
	Reject(group int) error
}

// A Cache holds the groups that a node has loaded.
type Cache interface {
	// CacheBytes returns the size that its limit and its disk allow at the moment.
	CacheBytes() int64
	// BytesFor returns the size that some of all shards need. window is as in the job.
	BytesFor(shards, all, window int) int64
	// Activity describes the loading of groups.
	Activity() Activity
	// GiveWay frees some bytes for good if a directory is on the cache's disk, and reports whether it has freed any.
	GiveWay(dir string, bytes int64) (freed bool, err error)
	// BorrowFrom makes the cache ask other nodes for held-out samples before it loads their whole group, and for any
	// samples while its source fails.
	BorrowFrom(Lender)
	// BorrowTestRows copies the test samples that the lender has. The error is fs.ErrNotExist if some are missing.
	BorrowTestRows(context.Context) error
}

// Activity is the state of a [Cache].
type Activity struct {
	Work     uint64 // grows while groups are being loaded
	Loading  bool
	Waiting  string // why a group cannot be loaded at the moment, or ""
	Helped   bool   // other nodes send the groups, since this node's source fails
	Unserved error  // of the first group that was broken when another node asked for it
}

// A Lender reads from other nodes, as dataset.Source does, but fails at once if none of them has an answer.
type Lender func(ctx context.Context, name string, off int64, dst []byte, check func(n int) error) error
