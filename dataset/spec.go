package dataset

import (
	"context"
	"errors"
	"fmt"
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

// opener is implemented by all kinds of this package. open is called for valid specs only.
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
		train, test, err = o.open(ctx, env)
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
func MayHoldOut(s Spec) bool {
	switch s.(type) {
	case *ImageFolder, *TextFolder, *CSV, *TextCSV, *Pairs, *Tagged, *Corpus, *TinyShakespeare, *Chats, *Packed:
		return true
	}
	return false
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
