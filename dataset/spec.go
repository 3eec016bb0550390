package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// Spec is the data section of a job: it describes which dataset to open, and how. Custom datasets implement [Dataset] and need no
// Spec.
type Spec interface {
	// Kind returns the name of the dataset type in job files.
	Kind() string
	// Validate checks the fields and returns all errors, joined. It reads no files.
	Validate() error
}

// Open validates a spec, downloads the dataset if necessary, and loads and checks it. test is nil if there is no test set. It
// returns an error for a Spec type that is defined in another package.
func Open(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	open := descriptorOf(spec).open
	if open == nil {
		return nil, nil, fmt.Errorf("dataset: unsupported spec %q (%T), expected one of: %s",
			spec.Kind(), spec, strings.Join(Kinds(), ", "))
	}
	defer env.reading(spec.Kind())()
	env.Fitted = env.Fitted.appliedTo(spec)
	err = errors.Join(ctx.Err(), spec.Validate())
	switch {
	case err != nil:
	case env.Peers != nil:
		train, test, err = fromPeers(ctx, spec, env)
	case env.Packed != "":
		train, test, err = openReplacement(ctx, spec, env)
	default:
		if train, test, err = open(ctx, env); err != nil && !isInPlace(spec) {
			err = cmp.Or(rejectURLs(spec), err)
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("dataset %s: %w", diag.DataName(spec.Kind()), err)
	}
	for _, d := range []Dataset{train, test} {
		if d, ok := d.(*byteImages); ok {
			d.predictBy(env.Numerics)
		}
	}
	return train, test, nil
}

// HeldOut returns the number of samples at the end of a training set that come from a validation folder or file.
func HeldOut(train Dataset) int {
	switch d := train.(type) {
	case *packed:
		return manifestOf(d).Validation
	case *inPlace:
		return d.rows.HeldOut
	case *arraySamples:
		return d.samples - d.training
	case *relabeled:
		return HeldOut(d.base)
	}
	return 0
}

// MayHoldOut reports whether data of the spec's kind can include a validation set. [HeldOut] reports whether it does.
func MayHoldOut(s Spec) bool { return descriptorOf(s).mayHoldOut }

// Description holds the properties that several kinds of data have. A property that a kind lacks is zero.
type Description struct {
	Path         string  // the job field "path"
	Table        bool    // Path always names a table, in one of the forms that [Table] accepts
	PathOptional bool    // an empty Path stands for a published dataset, which is downloaded
	Where        string  // the job field "where"
	TestSplit    float64 // the job field "test_split"
	ByTime       bool    // the samples are sorted and split by time
}

// Describe returns the description of a spec. It reads no files. The result is zero for a nil Spec and for an [Other].
func Describe(spec Spec) Description {
	t := descriptorOf(spec)
	if t.testSplit != nil {
		t.Description.TestSplit = *t.testSplit
	}
	return t.Description
}

// WithoutTestSplit returns a shallow copy of a spec whose test_split is 0, or the spec itself if it splits off no test
// set. A test set in separate files is kept.
func WithoutTestSplit(spec Spec) Spec {
	if Describe(spec).TestSplit == 0 {
		return spec
	}
	spec = clone(spec)
	*descriptorOf(spec).testSplit = 0
	return spec
}

// RowOrder holds the field that turns off shuffling before a split.
type RowOrder struct {
	KeepOrder bool `yaml:"keep_order,later" json:"keep_order,omitempty"` // whether to take the validation and test sets from the end of the file, as for time series; by default the samples are shuffled before splitting, since files are often sorted by class
}

// orderKey returns the seed for shuffling the samples, given that of the spec. 0 means no shuffling.
func (o RowOrder) orderKey(shuffle uint64) uint64 {
	switch {
	case o.KeepOrder:
		return 0
	case shuffle == 0:
		return 1
	}
	return shuffle
}
