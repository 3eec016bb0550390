package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/arrays"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// NPZ reads NumPy arrays from an .npz file, or from a directory that contains a file NAME.npy for each array NAME. The first axis
// of each array is the sample axis.
type NPZ struct {
	Path    string  `yaml:"path" json:"-"`          // path of the .npz file or directory
	X       string  `yaml:"x" json:"x"`             // name of the input array
	Y       string  `yaml:"y" json:"y"`             // name of the target array, of shape [n], [n, 1] or [n, k]; with classes, [n, timesteps] holds one class ID per time step
	XTest   string  `yaml:"x_test" json:"x_test"`   // name of the input array of the test set; by default there is no test set
	YTest   string  `yaml:"y_test" json:"y_test"`   // name of the target array of the test set
	Classes int     `yaml:"classes" json:"classes"` // number of classes, if the targets are class IDs; 0 for regression (implied if the job uses a regression loss)
	Scale   float64 `yaml:"scale" json:"scale"`     // divisor for the inputs, such as 255 for 8-bit images

	Normalize       string `yaml:"normalize,later,omitempty" json:"normalize,omitempty"`               // normalization of each feature on the last axis, instead of scale: "standard" (mean 0, standard deviation 1), "minmax" (0 to 1), or by default "none"
	NormalizeTarget string `yaml:"normalize_target,later,omitempty" json:"normalize_target,omitempty"` // normalization of regression targets, with the options of normalize; predictions and mean errors are reported in the original units, but the loss is not

	KeepMarkers bool `yaml:"keep_markers,later,omitempty" json:"keep_markers,omitempty"` // learn regression targets that look like missing-value markers, such as -999, instead of rejecting the job

	RowOrder `yaml:",inline"`
}

// Kind returns "npz".
func (*NPZ) Kind() string { return "npz" }

func (z *NPZ) descriptor() descriptor {
	format := numpyFormat(z.Inputs)
	if z.Scale != 1 {
		format.Scaling = fmt.Sprintf("the job's scale divides the values of NumPy files by %v, but no others", z.Scale)
	}
	traits := trait.Set{Samples: trait.Arrays, Format: format, Fields: z.jobFields}
	traits.StandardizesTargets = z.NormalizeTarget == "standard"
	return descriptor{
		Set:         traits,
		Description: Description{Path: z.Path},
		open:        z.open,
		adopts:      allIf(func(steps *Preprocess) bool { return steps.Array != nil }),
		forPath:     z.forPath,
		openFor:     z.openFor,
		detect:      detectNPZ,
		rank:        ownFormat,
	}
}

// An inputUser receives the samples of a file for inference, as in [trait.Format].
type inputUser = func(i int, shape []int, x []float64, invalid error) error

func numpyFormat(read func(path string, use inputUser) error) trait.Format {
	return trait.Format{Name: source.NPY, Noun: "NumPy arrays", Extensions: source.Extensions[source.NPY], Read: read}
}

func detectNPZ(ctx context.Context, p *probe) (*Guess, error) {
	if p.info == nil || !source.IsArrays(p.file) || source.TableIn(p.file) != "" {
		return nil, nil
	}
	a, err := guess.Arrays(ctx, p.file, p.path, guess.Known{Target: p.Target, Task: p.Task})
	if err != nil {
		return nil, err
	}
	spec := &NPZ{Path: p.path, X: a.X, Y: a.Y, XTest: a.XTest, YTest: a.YTest, Classes: a.Classes, Scale: a.Scale}
	spec.Normalize, spec.NormalizeTarget = a.Normalize, a.NormalizeTarget
	if spec.KeepMarkers = p.NAValues == a.Y+"="; p.NAValues != "" && !spec.KeepMarkers {
		return nil, fmt.Errorf("na_values: arrays have no missing values; only %s= is valid, and declares that", a.Y)
	}
	note := fmt.Sprintf("Array %s is assumed to be the input, and %s the target", a.X, a.Y)
	return &Guess{Spec: spec, Notes: []string{note}}, nil
}

func (z *NPZ) jobFields(bool) trait.Fields {
	f := trait.Path(z.Path)
	f.Add("x", z.X, "the input array")
	f.Add("y", z.Y, "the target array")
	f.Add("x_test", z.XTest, "the test set, used by dlnode eval")
	f.Add("y_test", z.YTest, "")
	f.Add("classes", z.Classes, "")
	f.Add("scale", unless(z.Scale, 1), "inputs are divided by this value")
	f.Add("normalize", z.Normalize, "each feature gets mean 0 and standard deviation 1")
	f.Add("normalize_target", z.NormalizeTarget, "likewise the target; predictions are in its original units")
	if z.KeepMarkers {
		f.Add("keep_markers", true, "targets such as -999 are real values")
	}
	return f
}

// Validate implements [Spec].
func (z *NPZ) Validate() error {
	return errors.Join(
		field.Given("path", z.Path, "the path of an .npz file or of a directory of .npy files"),
		field.Given("x", z.X, "the name of an array"),
		field.Given("y", z.Y, "the name of an array"),
		field.Check((z.XTest == "") == (z.YTest == ""), "y_test", z.YTest, "both arrays of the test set, or none"),
		field.Check(z.Classes >= 0 && z.Classes != 1 && z.Classes <= match.MaxClasses, "classes", z.Classes, "0 for regression, or 2 to %d", match.MaxClasses),
		field.Check(z.Scale != 0 && !math.IsInf(z.Scale, 0) && !math.IsNaN(z.Scale), "scale", z.Scale, "a finite, nonzero number"),
		field.OneOf("normalize", cmp.Or(z.Normalize, "none"), "standard", "minmax", "none"),
		field.OneOf("normalize_target", cmp.Or(z.NormalizeTarget, "none"), "standard", "minmax", "none"),
		field.Check(z.Scale == 1 || !z.normalizes(), "scale", z.Scale, "1 when normalize is set"))
}

func (z *NPZ) normalizes() bool { return unless(z.Normalize, "none") != "" }

func (z *NPZ) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if env.Target == "number" && !numerics.ArrayClasses.In(env.Numerics) {
		numbers := *z
		numbers.Classes = 0
		z = &numbers
	}
	if numerics.UndescribedArrays.In(env.Numerics) && z.Normalize+z.NormalizeTarget != "" {
		const text = "normalize and normalize_target are not supported by runs with numerics: %d (start a new run)"
		return nil, nil, fmt.Errorf(text, env.Numerics)
	}
	names, err := arrays.List(env.at(z.Path)) // fail before hashing the whole file
	if err != nil {
		return nil, nil, err
	}
	read := source.Versions{}
	digest, err := read.Digest(ctx, env.at(z.Path))
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(env, z, digest, read, func(w *setWriter) error {
		unused := slices.DeleteFunc(names, func(name string) bool { return slices.Contains([]string{z.X, z.Y, z.XTest, z.YTest}, name) })
		if len(unused) > 0 { // they may be the test set
			w.Note("unused arrays: %s (to use a test set, set x_test and y_test)", diag.List(unused))
		}
		return z.fill(ctx, env, w)
	})
}

// forPath needs the spec of the job, whose scale the arrays get. Their names may differ from those in the job.
func (z *NPZ) forPath(_ *Other, path string, job Spec) Spec {
	if job != z || !source.IsArrays(path) {
		return nil
	}
	spec := *z
	spec.Path = path
	names, _ := arrays.List(path) // opening the data reports the error
	has := func(x, y string) bool { return slices.Contains(names, x) && slices.Contains(names, y) }
	if !has(z.XTest, z.YTest) {
		spec.XTest, spec.YTest = "", ""
	}
	switch found, unnamed := guess.ArrayNames(path, path, ""); {
	case has(z.X, z.Y):
	case has(z.XTest, z.YTest):
		spec.X, spec.Y = z.XTest, z.YTest
	case unnamed == nil:
		spec.X, spec.Y, spec.XTest, spec.YTest = found.X, found.Y, found.XTest, found.YTest
	}
	return &spec
}

// openFor reads the arrays with the classes and the normalization of a model, whatever z says.
func (z *NPZ) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	spec, other := *z, *o
	other.Spec = &spec
	spec.Normalize, spec.NormalizeTarget = "", ""
	if model := o.steps().Array; model != nil {
		spec.Classes, other.Like.Classes = model.Classes, model.Classes
		env.Fitted = &Preprocessing{Input: o.Like.Input, Preprocess: o.Like.Preprocess}
	}
	if o.Part == "test" && z.XTest != "" { // the training arrays need not be decoded
		spec.X, spec.Y, spec.XTest, spec.YTest = z.XTest, z.YTest, "", ""
		spec.KeepOrder, other.Required = true, false
	}
	return other.openRaw(ctx, env)
}

// arraySplit is the pair of arrays of a split.
type arraySplit struct {
	x, y   *arrays.Reader
	rounds bool // the values are rounded to float32 before they are normalized
}

// unrounded returns the current sample of x or y in dst, given its float32 values, which were divided by scale.
func (s arraySplit) unrounded(a *arrays.Reader, dst []float64, values []float32, scale float64) []float64 {
	if s.rounds || !a.IsWide() {
		return widen(dst[:0], values)
	}
	return a.Unrounded(dst[:0], scale)
}

// withSplit opens two arrays for the duration of a call.
func (z *NPZ) withSplit(env Env, xName, yName string, use func(arraySplit) error) error {
	x, err := arrays.Open(env.at(z.Path), xName)
	if err != nil {
		return err
	}
	defer x.Close() // only read from
	y, err := arrays.Open(env.at(z.Path), yName)
	if err != nil {
		return err
	}
	defer y.Close() // only read from
	return use(arraySplit{x, y, numerics.RoundedArrays.In(env.Numerics)})
}

// fill describes the training arrays, and then writes each split.
func (z *NPZ) fill(ctx context.Context, env Env, w *setWriter) error {
	var info Info
	err := z.withSplit(env, z.X, z.Y, func(s arraySplit) (err error) {
		info, err = z.describe(ctx, env, s)
		return err
	})
	if err != nil {
		return err
	}
	key := z.orderKey(0)
	if numerics.FileOrder.In(env.Numerics) {
		key = 0
	}
	err = z.withSplit(env, z.X, z.Y, func(s arraySplit) error { return z.write(ctx, w, s, info, key) })
	if err == nil && z.XTest != "" { // the order of test samples does not matter
		err = z.withSplit(env, z.XTest, z.YTest, func(s arraySplit) error { return z.write(ctx, w, s, info, 0) })
	}
	if err != nil {
		return err
	}
	record.Number(w.inputs)
	return w.writeKeys(record.List{Scheme: record.Array, Keys: w.inputs})
}

// describe returns the description of the training samples, with their fitted or inherited preprocessing.
func (z *NPZ) describe(ctx context.Context, env Env, s arraySplit) (info Info, err error) {
	info = Info{Name: "npz", Input: s.x.Shape[1:], Target: s.y.Width(), Classes: z.Classes}
	if info.Sequence, err = z.labelsSteps(env, s.x, s.y); err != nil {
		return info, err
	}
	if err := z.fits(s.x, s.y, info); err != nil || numerics.UndescribedArrays.In(env.Numerics) {
		return info, err
	}
	survey := tabular.ArraySurvey{Normalize: unless(z.Normalize, "none"), LastAxis: info.Input[len(info.Input)-1]}
	if z.Classes == 0 {
		survey.NormalizeTarget = unless(z.NormalizeTarget, "none")
	}
	s.x.Rounds, s.y.Rounds = true, true // writing the samples checks that
	survey.Unrounded = !s.rounds && (s.x.IsWide() || s.y.IsWide() && z.Classes == 0)
	var markers []tabular.MarkerSurvey // of each target
	if z.findsMarkers(env) {
		markers = make([]tabular.MarkerSurvey, min(info.Target, mostMarkedTargets))
	}
	var x64, y64 []float64
	err = z.each(ctx, s, info, func(_ int, x, y []float32) error {
		x64, y64 = s.unrounded(s.x, x64, x, z.Scale), s.unrounded(s.y, y64, y, 1)
		survey.Add(x64, y64)
		for k := range markers {
			markers[k].Add(y64[k], 1)
		}
		return nil
	})
	if err = cmp.Or(err, z.rejectMarkers(markers)); err != nil {
		return info, err
	}
	if err := survey.CheckPrecision(z.Scale); err != nil && env.Fitted == nil { // a model brings its own normalization
		return info, fmt.Errorf("%s: %w", z.Path, err)
	}
	fitted := survey.Fit()
	fitted.Classes = z.Classes
	info.Preprocess = &Preprocess{Array: fitted}
	return info, inheritArray(info, env.Fitted)
}

// mostMarkedTargets is the number of targets of a sample in which markers are sought.
const mostMarkedTargets = 100

// findsMarkers reports whether missing-value markers are sought in the targets.
func (z *NPZ) findsMarkers(env Env) bool {
	isLiteral := z.KeepMarkers || env.LiteralArrays || numerics.LiteralMarkers.In(env.Numerics)
	return z.Classes == 0 && !isLiteral
}

// rejectMarkers fails if one of the targets seems to have a missing-value marker.
func (z *NPZ) rejectMarkers(targets []tabular.MarkerSurvey) error {
	for k := range targets {
		found := targets[k].OfTarget()
		if value := cmp.Or(found.String(), found.Doubtful); value != "" {
			const finding = "%s: array %s: %s is unlike the other targets, and may mark missing ones"
			return &tabular.MarkerError{
				Column: z.Y, Value: value, IsArray: true, Finding: fmt.Sprintf(finding, z.Path, z.Y, value),
				Remedy: "if it does, remove those samples; if it is a real value, set keep_markers: true",
			}
		}
	}
	return nil
}

// inheritArray replaces the parts of the preprocessing of some arrays that a trained model has. model may be nil. A
// model that does not normalize may be reused for another shape, whose samples keep their own statistics.
func inheritArray(info Info, model *Preprocessing) error {
	if model == nil {
		return nil
	}
	own, given := info.Preprocess.Array, model.Preprocess.Array
	if given.Normalizes() && info.Input[len(info.Input)-1] != len(given.Features) {
		return fmt.Errorf("the data has samples of shape %v, but the model expects %v", info.Input, model.Input)
	}
	if given.Normalizes() || slices.Equal(info.Input, model.Input) {
		own.Features, own.LeastPeak, own.Float64 = given.Features, given.LeastPeak, given.Float64
	}
	if info.Classes == 0 && len(given.Targets) == info.Target {
		own.Targets = given.Targets
	}
	return nil
}

// write writes a split. key is the seed of its order, or 0 to keep that of the arrays.
func (z *NPZ) write(ctx context.Context, w *setWriter, s arraySplit, info Info, key uint64) error {
	if err := z.fits(s.x, s.y, info); err != nil {
		return err
	}
	steps := info.Preprocess.array()
	if info.Preprocess.rescales() && s.y.Width() != info.Target {
		return fmt.Errorf("%s: %d targets per sample, but %s has %d", s.y.Name, s.y.Width(), z.Y, info.Target)
	}
	s.x.Rounds, s.y.Rounds = steps.Normalizes(), len(info.Preprocess.TargetColumns()) > 0
	info.Target = s.y.Width()
	meta := packMeta{Encoding: inFloats, Info: info}
	if s.x.Type == "u1" && z.Scale == 255 && !steps.Normalizes() { // bytes that are divided by 255 are stored as bytes
		meta.Encoding = inBytes
		if pixels := imageSteps(info.Input); pixels != nil && steps != nil {
			pixels.Image.Transparency = defaultTransparency(w.numerics)
			meta.Info.Preprocess = &Preprocess{Image: pixels.Image, Array: steps}
		}
	}
	isTestSet := len(w.parts) > 0
	var firstDoubt string
	var x64, y64 []float64
	doubts, samples := 0, s.x.Shape[0]
	err := w.shuffled(ctx, meta, key, func(p *part) error {
		return z.each(ctx, s, info, func(i int, x, y []float32) error {
			var warn func(column.Warning)
			if isTestSet || w.fitted != nil {
				warn = func(doubt column.Warning) {
					if doubts++; doubts == 1 {
						firstDoubt = fmt.Sprintf("%s: sample %d: %s", filepath.Base(s.x.Name), i, doubt)
					}
				}
			}
			x64, y64 = s.unrounded(s.x, x64, x, z.Scale), s.unrounded(s.y, y64, y, 1)
			if err := steps.Encode64(x, x64, warn); err != nil {
				return err
			}
			tabular.EncodeTargets(steps, y, y64)
			id := uint64(len(w.inputs))
			w.inputs = append(w.inputs, record.OfBytes(s.x.Sample))
			w.progress(i+1, samples)
			if p.Encoding == inBytes {
				return p.addBytes(id, s.x.Sample, y...)
			}
			return p.addFloats(id, x, y)
		})
	})
	switch text := fmt.Sprintf("%s (such samples: %d of %d)", firstDoubt, doubts, samples); {
	case doubts == 0:
	case w.fitted == nil && tabular.IsUsualOddity(doubts, samples):
		w.Detail("%s", text)
	default:
		w.Warn("%s", text)
	}
	return err
}

// labelsSteps reports whether y holds one class ID for each time step of x. If there are as many steps as classes, y is one-hot or
// multi-hot instead, unless a value exceeds 1.
func (z *NPZ) labelsSteps(env Env, x, y *arrays.Reader) (bool, error) {
	steps := y.Width()
	onePerStep := len(x.Shape) >= 2 && x.Shape[1] == steps
	if z.Classes == 0 || steps == 1 || !onePerStep {
		return false, nil
	}
	if steps != z.Classes || numerics.SquareLabelsAreOneHot.In(env.Numerics) {
		return steps != z.Classes, nil
	}
	again, err := arrays.Open(env.at(z.Path), z.Y)
	if err != nil {
		return false, err
	}
	defer again.Close() // only read from
	labels := make([]float32, steps)
	for range again.Shape[0] {
		if again.Next() != nil || again.Floats(labels, 1) != nil {
			break // reported when the samples are read
		}
		if slices.Max(labels) > 1 {
			return true, nil
		}
	}
	return false, nil
}

// fits checks that two arrays have the same number of samples, and that the samples match info.
func (z *NPZ) fits(x, y *arrays.Reader, info Info) error {
	shape := info.Input
	classPerSample := !info.Sequence && z.Classes > 0
	switch {
	case len(x.Shape) < 2:
		return fmt.Errorf("%s: shape %v, expected at least two axes: samples × features", x.Name, x.Shape)
	case len(y.Shape) < 1 || len(y.Shape) > 2:
		return fmt.Errorf("%s: shape %v, expected one or two axes: samples × targets", y.Name, y.Shape)
	case x.Shape[0] != y.Shape[0]:
		return fmt.Errorf("%s: %d samples, but %s has %d", y.Name, y.Shape[0], x.Name, x.Shape[0])
	case !slices.Equal(x.Shape[1:], shape):
		return fmt.Errorf("%s: sample shape is %v, but %s has sample shape %v", x.Name, x.Shape[1:], z.X, shape)
	case info.Sequence && y.Width() != shape[0]:
		return fmt.Errorf("%s: %d targets per sample, want one for each of the %d time steps", y.Name, y.Width(), shape[0])
	case classPerSample && y.Width() != 1 && y.Width() != z.Classes:
		const text = "%s: %d targets per sample, want 1, or one for each class (classes is %d), " +
			"or one for each of the %d time steps"
		return fmt.Errorf(text, y.Name, y.Width(), z.Classes, shape[0])
	}
	return nil
}

// each calls use with the input of each sample, divided by the scale, and with its targets. use may modify both.
func (z *NPZ) each(ctx context.Context, s arraySplit, info Info, use func(i int, x, y []float32) error) error {
	var values, targets []float32
	for i := range s.x.Shape[0] {
		if err := errors.Join(ctx.Err(), s.x.Next(), s.y.Next()); err != nil {
			return err
		}
		if values == nil { // allocated only once a sample has been read, since the header may lie
			values, targets = make([]float32, s.x.Width()), make([]float32, s.y.Width())
		}
		if err := cmp.Or(s.y.Floats(targets, 1), info.checkTarget(targets)); err != nil {
			return fmt.Errorf("%s: sample %d: %w", s.y.Name, i, err)
		}
		err := s.x.Floats(values, z.Scale)
		if err == nil {
			err = use(i, values, targets)
		}
		if err != nil {
			return fmt.Errorf("%s: sample %d: %w", s.x.Name, i, err)
		}
	}
	return errors.Join(s.x.End(), s.y.End())
}

// Inputs reads input samples for inference and calls use for each, divided by z.Scale. [Preprocessing.Numbers64]
// completes their preprocessing. path is an .npy file, or an .npz
// file that has an array named z.X or only one array. bad is non-nil if the sample has an invalid value. use may keep x.
func (z *NPZ) Inputs(path string, use func(i int, shape []int, x []float64, bad error) error) error {
	a, err := openInput(path, z.X, true)
	if err != nil {
		return err
	}
	defer a.Close() // only read from
	a.Rounds = z.normalizes()
	for i := range a.Shape[0] {
		if err := a.Next(); err != nil {
			return err
		}
		bad := a.Floats(make([]float32, a.Width()), z.Scale)
		if err := use(i, a.Shape[1:], a.Unrounded(make([]float64, 0, a.Width()), z.Scale), bad); err != nil {
			return err
		}
	}
	return a.End()
}

// openInput opens an .npy file, or the named array of an .npz file. If it is the model's only input, the only array of
// a file may have any name.
func openInput(path, name string, isOnly bool) (*arrays.Reader, error) {
	dir, file := filepath.Split(path)
	if own, single := strings.CutSuffix(file, ".npy"); single {
		return arrays.Open(cmp.Or(dir, "."), own)
	}
	names, err := arrays.List(path)
	switch {
	case err != nil:
		return nil, err
	case len(names) == 1 && isOnly:
		name = names[0]
	case !slices.Contains(names, name):
		const text = "%s: the array %q, which the model was trained on, is missing (found %s)"
		return nil, fmt.Errorf(text, path, name, diag.List(names))
	}
	return arrays.Open(path, name)
}
