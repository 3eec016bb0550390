package dataset

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/arrays"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Arrays reads NumPy arrays as they are, for a model with any number of inputs and outputs. Unlike [NPZ], it does not
// reorder, normalize or copy them: the files are read in place, and may be larger than memory. The first axis of each
// array is the sample axis, and all values are converted to float32.
type Arrays struct {
	// The directory that contains a file NAME.npy for each array NAME.
	Path string `yaml:"path" json:"-"`
	// A directory with the same arrays for the validation set. Their dtypes may differ.
	Validation string `yaml:"validation,omitempty" json:"-"`
	// The inputs of the model, which its layers select by name. Augmentation applies to the first.
	Inputs []InputArray `yaml:"inputs" json:"inputs"`
	// The targets, which the outputs of the job select by name. Only a job with a program may have none.
	Targets []TargetArray `yaml:"targets" json:"targets"`
	// The name of an array with the loss weight of each sample.
	SampleWeight string `yaml:"sample_weight,omitempty" json:"sample_weight,omitempty"`
	// Whether the inputs may have NaN and infinite values, as for missing labels. It needs a job with a program.
	AllowNonfinite bool `yaml:"allow_nonfinite,later,omitempty" json:"allow_nonfinite,omitempty"`
}

// InputArray describes one of the [Arrays] that the model reads.
type InputArray struct {
	// The name of the array and of the input. An array with one axis is an input with one value.
	Name string `yaml:"name" json:"name"`
	// A divisor for the values, such as 255 for 8-bit images. 0 leaves them unchanged.
	Scale float64 `yaml:"scale,omitempty" json:"scale,omitempty"`
}

// TargetArray describes one of the [Arrays] that the model learns to predict. It may have any shape.
type TargetArray struct {
	// The name of the array.
	Name string `yaml:"name" json:"name"`
	// The number of classes, if the array holds a class ID for each sample, or for each of its positions. 0 means plain
	// numbers, which includes one-hot vectors and probabilities.
	Classes int `yaml:"classes,omitempty" json:"classes,omitempty"`
}

// Kind returns "arrays".
func (*Arrays) Kind() string { return "arrays" }

func (a *Arrays) descriptor() descriptor {
	format := numpyFormat(a.readInputs)
	if slices.ContainsFunc(a.Inputs, func(in InputArray) bool { return in.divisor() != 1 }) {
		format.Scaling = "the job's scale divides the values of NumPy files, but no others"
	}
	return descriptor{
		Set:         trait.Set{Samples: trait.Arrays, Format: format},
		Description: Description{Path: a.Path},
		open:        a.open,
		mayHoldOut:  true,
		forPath:     a.forPath,
		openFor:     a.openFor,
	}
}

// Validate implements [Spec].
func (a *Arrays) Validate() error {
	errs := []error{field.Given("path", a.Path, "a directory of .npy files")}
	if len(a.Inputs) == 0 {
		errs = append(errs, field.Missing("inputs", "a list such as [{name: x}]"))
	}
	for i, in := range a.Inputs {
		errs = append(errs, field.Within(fmt.Sprintf("inputs[%d]", i), in.validate(a.Inputs[:i])))
	}
	for i, t := range a.Targets {
		errs = append(errs, field.Within(fmt.Sprintf("targets[%d]", i), t.validate(a.Targets[:i])))
	}
	if a.SampleWeight != "" {
		errs = append(errs, checkArrayName("sample_weight", a.SampleWeight))
	}
	return errors.Join(errs...)
}

func (in InputArray) validate(earlier []InputArray) error {
	repeats := slices.ContainsFunc(earlier, func(other InputArray) bool { return other.Name == in.Name })
	size := math.Abs(in.divisor())
	return errors.Join(
		checkArrayName("name", in.Name),
		field.Check(!repeats, "name", in.Name, "a name that no other input has"),
		field.Check(size >= 1e-30 && size <= 1e30, "scale", in.Scale, "a magnitude from 1e-30 to 1e30"))
}

func (in InputArray) divisor() float64 {
	if in.Scale == 0 {
		return 1
	}
	return in.Scale
}

func (t TargetArray) validate(earlier []TargetArray) error {
	repeats := slices.ContainsFunc(earlier, func(other TargetArray) bool { return SameColumn(other.Name, t.Name) })
	fits := t.Classes == 0 || t.Classes >= 2 && t.Classes <= maxToken
	return errors.Join(
		checkArrayName("name", t.Name),
		field.Check(!repeats, "name", t.Name, "a name that no other target has, whatever its case and punctuation"),
		field.Check(fits, "classes", t.Classes, "0 for plain numbers, or 2 to %d", maxToken))
}

func checkArrayName(key, name string) error {
	isBare := !strings.ContainsAny(name, `/\`) && !strings.HasSuffix(name, ".npy")
	return errors.Join(
		field.Given(key, name, "the name of an array"),
		field.Check(isBare, key, name, "the name of an array, without a directory or .npy"))
}

// forPath needs the spec of the job, which names the arrays. The sample weights may be missing.
func (a *Arrays) forPath(_ *Other, path string, job Spec) Spec {
	if job != a || !source.IsArrays(path) {
		return nil
	}
	spec := *a
	spec.Path, spec.Validation = path, ""
	names, _ := arrays.List(path) // opening the data reports the error
	if !slices.Contains(names, a.SampleWeight) {
		spec.SampleWeight = ""
	}
	return &spec
}

// openFor compares only the inputs with those of a model. Its losses decide which targets fit.
func (a *Arrays) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if p := o.Like.Preprocess; p.rescales() || !p.TakesNumbers() && p.Image == nil {
		return nil, nil, errors.New("the model preprocesses its data, but arrays are read as they are")
	}
	if train, _, err = Open(ctx, a, env); err != nil {
		return nil, nil, err
	}
	switch info, like := train.Info(), o.Like; {
	case len(like.Inputs) > 1 && !reflect.DeepEqual(info.Inputs, like.Inputs):
		err = fmt.Errorf("the data has the inputs %v, but the model expects %v", info.Inputs, like.Inputs)
	case !slices.Equal(info.Input, like.Input):
		err = fmt.Errorf("the data has samples of shape %v, but the model expects %v", info.Input, like.Input)
	default:
		return o.splitOf(train, nil)
	}
	return nil, nil, errors.Join(err, Close(train))
}

// readInputs implements [trait.Format.Read]. Several inputs must be in one .npz file, under their names.
func (a *Arrays) readInputs(path string, use inputUser) error {
	if len(a.Inputs) > 1 && strings.HasSuffix(path, ".npy") {
		const text = "%s: the model has %d inputs, so it needs an .npz file with an array for each"
		return fmt.Errorf(text, path, len(a.Inputs))
	}
	var all []*arrays.Reader
	for _, in := range a.Inputs {
		r, err := openInput(path, in.Name, len(a.Inputs) == 1)
		if err != nil {
			return err
		}
		defer r.Close() // only read from
		r.Rounds = true
		all = append(all, r)
		if err := sameRows(&r.Header, &all[0].Header); err != nil {
			return err
		}
	}
	for i := range all[0].Shape[0] {
		if err := a.nextInput(all, i, use); err != nil {
			return err
		}
	}
	return errors.Join(mapped(all, (*arrays.Reader).End)...)
}

// nextInput joins the next row of each input to sample i.
func (a *Arrays) nextInput(all []*arrays.Reader, i int, use inputUser) error {
	var x []float64
	var invalid error
	for k, r := range all {
		if err := r.Next(); err != nil {
			return err
		}
		values := make([]float32, r.Width())
		if err := r.Floats(values, a.Inputs[k].divisor()); err != nil {
			invalid = fmt.Errorf("%s: %w", a.Inputs[k].Name, err)
		}
		x = widen(x, values)
	}
	if len(all) == 1 {
		return use(i, rowShape(&all[0].Header), x, invalid)
	}
	return use(i, []int{len(x)}, x, invalid)
}
