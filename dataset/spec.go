package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// Spec is the data section of a job: it describes which dataset to open, and how. Custom datasets implement [Dataset] and need no
// Spec.
type Spec interface {
	// Kind returns the name of the dataset type in job files.
	Kind() string
	// Validate checks the fields and returns all errors, joined. It reads no files.
	Validate() error
}

// opener is implemented by all kinds of this package, besides Spec. open is called for valid specs only. A kind may also have traits (see
// traitsOf) and followsLoss, and be a cloner, a tableSpec or folderSpec, a wholeAccepter or partAccepter, and an otherOpener.
type opener interface {
	open(ctx context.Context, env Env) (train, test Dataset, err error)
}

// Kinds returns the kinds that [NewSpec] accepts, in display order.
func Kinds() []string {
	return mapped(all, func(make func() Spec) string { return make().Kind() })
}

// all has a constructor for each kind, which sets its defaults. To add a kind, write its type in a new file and add a line here;
// docs/guides/adding-a-layer.md lists the other steps.
var all = []func() Spec{
	func() Spec { return &MNIST{} },
	func() Spec { return &FashionMNIST{} },
	func() Spec { return &CIFAR10{} },
	func() Spec { return &CIFAR100{} },
	func() Spec { return &Files{Classes: 10} },
	func() Spec { f := newImageFolder(256, 256); return &f },
	func() Spec { return &CatsVsDogs{newImageFolder(150, 150)} },
	func() Spec { f := newTextFolder(); return &f },
	func() Spec { return newIMDb() },
	func() Spec { return newTextCSV() },
	func() Spec { return newPairs() },
	func() Spec { return newTagged() },
	func() Spec { return newCorpus() },
	func() Spec { return &TinyShakespeare{*newCorpus()} },
	func() Spec { return newChats() },
	func() Spec { return newCSV() },
	func() Spec { return &NPZ{X: "x_train", Y: "y_train", Classes: 10, Scale: 1} },
	func() Spec { return &Packed{} },
	func() Spec { return &Synthetic{Samples: 1024, TestSamples: 256, Features: 16, Classes: 4, Seed: 1} },
}

// NewSpec returns a new Spec of a kind with its default values. It returns false for an unknown kind.
func NewSpec(kind string) (Spec, bool) {
	for _, make := range all {
		if spec := make(); spec.Kind() == kind {
			return spec, true
		}
	}
	return nil, false
}

// Open validates a spec, downloads the dataset if necessary, and loads and checks it. test is nil if there is no test set. It
// returns an error for a Spec type that is defined in another package.
func Open(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	o, known := spec.(opener)
	if !known {
		return nil, nil, fmt.Errorf("dataset: unsupported spec %q (%T), expected one of: %s",
			spec.Kind(), spec, strings.Join(Kinds(), ", "))
	}
	env.Fitted = env.Fitted.appliedTo(spec)
	err = errors.Join(ctx.Err(), spec.Validate())
	switch {
	case err != nil:
	case env.Peers != nil:
		train, test, err = fromPeers(ctx, spec, env)
	case env.Packed != "":
		train, test, err = openReplacement(ctx, spec, env)
	default:
		if train, test, err = o.open(ctx, env); err != nil {
			err = cmp.Or(rejectURLs(spec), err)
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("dataset %s: %w", spec.Kind(), err)
	}
	for _, d := range []Dataset{train, test} {
		if d, ok := d.(*byteImages); ok {
			d.predictBy(env.Numerics)
		}
	}
	return train, test, nil
}

// rejectURLs returns an error if a path of the spec's data is a URL, which only [Packed] reads. It doesn't quote the URL, which may
// contain a token.
func rejectURLs(spec Spec) error {
	if _, packed := spec.(*Packed); packed {
		return nil
	}
	v := reflect.ValueOf(spec).Elem()
	for _, f := range reflect.VisibleFields(v.Type()) {
		name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		isPath := f.Tag.Get("json") == "-" && name != "tokenizer" // paths are no part of a job's canonical form
		if isPath && strings.Contains(v.FieldByIndex(f.Index).String(), "://") {
			return fmt.Errorf("%s is a URL, but only packed data is read from URLs: download the data, and use the local path; "+
				"to serve it to other machines, run 'dlnode data pack', upload the result, and pass its URL to --data", name)
		}
	}
	return nil
}

// HeldOut returns the number of samples at the end of a training set that come from a validation folder or file.
func HeldOut(train Dataset) int {
	switch d := train.(type) {
	case *packed:
		return manifestOf(d).Validation
	case *relabeled:
		return HeldOut(d.base)
	}
	return 0
}

// MayHoldOut reports whether data of the spec's kind can include a validation set. [HeldOut] reports whether it does.
func MayHoldOut(s Spec) bool { return traitsOf(s).mayHoldOut }

// Description holds the properties that several kinds of data have. Those that a kind lacks are zero.
type Description struct {
	Path         string  // the field path
	Table        bool    // Path always names a table, in one of the forms that [Table] accepts
	PathOptional bool    // an empty Path stands for a published dataset, which is downloaded
	Where        string  // the field where
	TestSplit    float64 // the field test_split
	ByTime       bool    // the samples are sorted and split by time
}

// Describe returns the description of a spec. It reads no files. The result is zero for a nil Spec and for an [Other].
func Describe(spec Spec) Description {
	t := traitsOf(spec)
	if t.testSplit != nil {
		t.TestSplit = *t.testSplit
	}
	return t.Description
}

// WithoutTestSplit returns a shallow copy of a spec whose test_split is 0, or the spec itself if it splits off no test set. A test set
// that has files of its own stays.
func WithoutTestSplit(spec Spec) Spec {
	if Describe(spec).TestSplit == 0 {
		return spec
	}
	spec = spec.(cloner).clone()
	*traitsOf(spec).testSplit = 0
	return spec
}

// traits is what a kind with a path tells about itself.
type traits struct {
	Description      // without TestSplit
	mayHoldOut  bool // see MayHoldOut

	// The fields of the spec, or nil for those that it lacks. A kind with testSplit also has onBroken, and is a cloner.
	testSplit          *float64
	onBroken, encoding *string
}

// traitsOf returns the traits of a spec, which are zero unless it has that method.
func traitsOf(spec Spec) traits {
	if s, ok := spec.(interface{ traits() traits }); ok {
		return s.traits()
	}
	return traits{}
}

// cloner is a spec that returns a shallow copy of itself. A kind that embeds another needs its own method.
type cloner interface {
	clone() Spec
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
