package dataset

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Spec is the data section of a job: which data set to open, and how. Data sets of other
// programs implement [Dataset] and need no Spec.
type Spec interface {
	// Kind is the name that job files use.
	Kind() string
	// Validate returns what is wrong with the fields, several errors joined. It
	// reads no file.
	Validate() error
}

// opener is implemented by all kinds of this package. open is called for valid specs only.
type opener interface {
	open(ctx context.Context, env Env) (train, test Dataset, err error)
}

// Kinds returns the names that NewSpec knows, in the order to show them.
func Kinds() []string {
	kinds := make([]string, len(all))
	for i, make := range all {
		kinds[i] = make().Kind()
	}
	return kinds
}

// all returns a Spec of each kind, with its defaults. To add a kind, write its type in a file of
// its own and add a line here; docs/guides/adding-a-layer.md has the other steps.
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
	func() Spec { return newCorpus() },
	func() Spec { return &TinyShakespeare{*newCorpus()} },
	func() Spec { return newCSV() },
	func() Spec { return &NPZ{X: "x_train", Y: "y_train", Classes: 10, Scale: 1} },
	func() Spec { return &Packed{} },
	func() Spec { return &Synthetic{Samples: 1024, TestSamples: 256, Features: 16, Classes: 4, Seed: 1} },
}

// NewSpec returns a pointer to a Spec of a kind with its defaults, and false for an unknown
// kind.
func NewSpec(kind string) (Spec, bool) {
	for _, make := range all {
		if spec := make(); spec.Kind() == kind {
			return spec, true
		}
	}
	return nil, false
}

// Open validates a spec, fetches its data set if necessary, and reads and checks it. test is
// nil if there is no test set. A Spec of another package is an error.
func Open(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	o, known := spec.(opener)
	if !known {
		return nil, nil, fmt.Errorf("dataset: no way to open a %q (%T), want one of: %s",
			spec.Kind(), spec, strings.Join(Kinds(), ", "))
	}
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
		if d, ok := d.(*images); ok {
			d.predictBy(env.Numerics)
		}
	}
	return train, test, nil
}

// Files reads images and their labels from IDX files, the format of MNIST, plain or .gz.
type Files struct {
	TrainImages string `yaml:"train_images" json:"-"`  // file of the training images
	TrainLabels string `yaml:"train_labels" json:"-"`  // file of their labels
	TestImages  string `yaml:"test_images" json:"-"`   // file of the test images; by default there is no test set
	TestLabels  string `yaml:"test_labels" json:"-"`   // file of their labels
	Classes     int    `yaml:"classes" json:"classes"` // number of classes: labels are below it
}

// Kind returns "idx".
func (f *Files) Kind() string { return "idx" }

// Validate implements [Spec].
func (f *Files) Validate() error {
	const path = "the path of an IDX file"
	err := errors.Join(field.Given("train_images", f.TrainImages, path), field.Given("train_labels", f.TrainLabels, path))
	if f.TestImages != "" || f.TestLabels != "" {
		err = errors.Join(err,
			field.Given("test_images", f.TestImages, path+", as test_labels has one"),
			field.Given("test_labels", f.TestLabels, path+", as test_images has one"))
	}
	return errors.Join(err, field.Between("classes", f.Classes, 2, 256))
}

func (f *Files) open(_ context.Context, env Env) (train, test Dataset, err error) {
	at := func(path string) string {
		if path == "" || filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(env.Dir, path)
	}
	abs := Files{at(f.TrainImages), at(f.TrainLabels), at(f.TestImages), at(f.TestLabels), f.Classes}
	return abs.load("idx", readIDXFile, nil)
}

// load reads both parts at the same time, and the files of images by the given function.
func (f *Files) load(name string, read func(path string) (*IDX, error), classNames []string) (train, test Dataset, err error) {
	var g errgroup.Group
	part := func(dst *Dataset, images, labels string) {
		g.Go(func() error {
			d, err := loadImages(name, read, images, labels, f.Classes, classNames)
			if err != nil {
				return err
			}
			*dst = d
			return nil
		})
	}
	part(&train, f.TrainImages, f.TrainLabels)
	if f.TestImages != "" {
		part(&test, f.TestImages, f.TestLabels)
	}
	if err := g.Wait(); err != nil {
		return nil, nil, err
	}
	return train, test, checkParts(train, test, f)
}

// checkParts checks that train and test samples have the same shape.
func checkParts(train, test Dataset, f *Files) error {
	if test == nil {
		return nil
	}
	a, b := train.Info().Input, test.Info().Input
	if !slices.Equal(a, b) {
		return fmt.Errorf("%s: offset 8: images are %v, but those of %s are %v", f.TestImages, b, f.TrainImages, a)
	}
	return nil
}
