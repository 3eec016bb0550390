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
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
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

	RowOrder `yaml:",inline"`
}

// Kind returns "npz".
func (*NPZ) Kind() string { return "npz" }

func (z *NPZ) descriptor() descriptor {
	format := trait.Format{Name: source.NPY, Noun: "NumPy arrays", Extensions: source.Extensions[source.NPY], Read: z.Inputs}
	return descriptor{
		Set: trait.Set{Samples: trait.Arrays, Format: format, Fields: z.jobFields}, Description: Description{Path: z.Path},
		open: z.open, detect: detectNPZ, rank: ownFormat,
	}
}

func detectNPZ(ctx context.Context, p *probe) (*Guess, error) {
	if p.info == nil || !source.IsArrays(p.file) || source.TableIn(p.file) != "" {
		return nil, nil
	}
	a, err := guess.Arrays(ctx, p.file, p.path, p.Target)
	if err != nil {
		return nil, err
	}
	return &Guess{
		Spec:  &NPZ{Path: p.path, X: a.X, Y: a.Y, XTest: a.XTest, YTest: a.YTest, Classes: a.Classes, Scale: a.Scale},
		Notes: []string{fmt.Sprintf("Array %s is assumed to be the input, and %s the target", a.X, a.Y)},
	}, nil
}

func (z *NPZ) jobFields(bool) trait.Fields {
	f := trait.Path(z.Path)
	f.Add("x", z.X, "the input array")
	f.Add("y", z.Y, "the target array")
	f.Add("x_test", z.XTest, "the test set, used by dlnode eval")
	f.Add("y_test", z.YTest, "")
	f.Add("classes", z.Classes, "")
	f.Add("scale", unless(z.Scale, 1), "inputs are divided by this value")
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
		field.Check(z.Scale != 0 && !math.IsInf(z.Scale, 0) && !math.IsNaN(z.Scale), "scale", z.Scale, "a finite, nonzero number"))
}

func (z *NPZ) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if env.Target == "number" && !numerics.ArrayClasses.In(env.Numerics) {
		numbers := *z
		numbers.Classes = 0
		z = &numbers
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

func (z *NPZ) fill(ctx context.Context, env Env, w *setWriter) error {
	id := uint64(0)
	var info Info // of the training set
	for _, names := range [][2]string{{z.X, z.Y}, {z.XTest, z.YTest}} {
		if names[0] == "" {
			continue
		}
		x, err := arrays.Open(env.at(z.Path), names[0])
		if err != nil {
			return err
		}
		defer x.Close() // only read from
		y, err := arrays.Open(env.at(z.Path), names[1])
		if err != nil {
			return err
		}
		defer y.Close() // only read from
		if id == 0 {
			info = Info{Name: "npz", Input: x.Shape[1:], Classes: z.Classes}
			if info.Sequence, err = z.labelsSteps(env, x, y); err != nil {
				return err
			}
		}
		if err := z.fits(x, y, info); err != nil {
			return err
		}
		key := z.orderKey(0)
		if id > 0 || numerics.FileOrder.In(env.Numerics) {
			key = 0 // the order of test samples does not matter
		}
		info.Target = y.Width()
		meta := packMeta{Encoding: inFloats, Info: info}
		if x.Type == "u1" && z.Scale == 255 { // bytes that are divided by 255 are stored as bytes
			meta.Encoding = inBytes
		}
		if err := w.shuffled(ctx, meta, key, func(p *part) error { return z.samples(ctx, w, p, x, y, id) }); err != nil {
			return err
		}
		id += uint64(x.Shape[0])
	}
	record.Number(w.inputs)
	return w.writeKeys(record.List{Scheme: record.Array, Keys: w.inputs})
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
		return fmt.Errorf("%s: %d targets per sample, want 1 or %d, or one for each of the %d time steps", y.Name, y.Width(), z.Classes, shape[0])
	}
	return nil
}

// samples adds the samples of two arrays to a split.
func (z *NPZ) samples(ctx context.Context, w *setWriter, p *part, x, y *arrays.Reader, id uint64) (err error) {
	bytes := p.Encoding == inBytes
	var values, targets []float32
	for i := range x.Shape[0] {
		if err := errors.Join(ctx.Err(), x.Next(), y.Next()); err != nil {
			return err
		}
		if values == nil { // allocated only once a sample has been read, since the header may lie
			values, targets = make([]float32, x.Width()), make([]float32, y.Width())
		}
		if err := cmp.Or(y.Floats(targets, 1), p.Info.checkTarget(targets)); err != nil {
			return fmt.Errorf("%s: sample %d: %w", y.Name, i, err)
		}
		if bytes {
			err = p.addBytes(id, x.Sample, targets...)
		} else if err = x.Floats(values, z.Scale); err == nil {
			err = p.addFloats(id, values, targets)
		}
		if err != nil {
			return fmt.Errorf("%s: sample %d: %w", x.Name, i, err)
		}
		w.inputs = append(w.inputs, record.OfBytes(x.Sample))
		id++
		w.progress(i+1, x.Shape[0])
	}
	return errors.Join(x.End(), y.End())
}

// Inputs reads input samples for inference and calls use for each, preprocessed as in training. path is an .npy file, or an .npz
// file that has an array named z.X or only one array. bad is non-nil if the sample has an invalid value. use may keep x.
func (z *NPZ) Inputs(path string, use func(i int, shape []int, x []float32, bad error) error) error {
	dir, name := filepath.Split(path)
	name, single := strings.CutSuffix(name, ".npy")
	if single {
		dir = cmp.Or(dir, ".")
	} else {
		names, err := arrays.List(path)
		if err != nil {
			return err
		}
		dir, name = path, z.X
		switch {
		case len(names) == 1:
			name = names[0]
		case !slices.Contains(names, name):
			return fmt.Errorf("%s: the array %q, which the model was trained on, is missing (found %s)", path, name, diag.List(names))
		}
	}
	a, err := arrays.Open(dir, name)
	if err != nil {
		return err
	}
	defer a.Close() // only read from
	for i := range a.Shape[0] {
		if err := a.Next(); err != nil {
			return err
		}
		x := make([]float32, a.Width())
		if err := use(i, a.Shape[1:], x, a.Floats(x, z.Scale)); err != nil {
			return err
		}
	}
	return a.End()
}
