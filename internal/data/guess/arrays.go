package guess

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/arrays"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Common names of input and target arrays, and of their splits.
var (
	inputArray  = regexp.MustCompile(`^(x|data|inputs?|features?|images?|imgs?|samples?)$`)
	targetArray = regexp.MustCompile(`^(y|targets?|labels?|class|classes|outputs?)$`)
	testPart    = regexp.MustCompile(`^test(ing)?[_.-]?|[_.-]?test(ing)?$`)
	trainPart   = regexp.MustCompile(`^train(ing)?[_.-]?|[_.-]?train(ing)?$`)
)

// NPZ has the guessed values of the fields of dataset.NPZ.
type NPZ struct {
	X, Y, XTest, YTest string
	Classes            int
	Scale              float64

	Normalize, NormalizeTarget string
}

// ArrayNames identifies the input and target arrays in file by their names, or by their shapes if there are only two.
// path names the file in errors. If target is not empty, it names the target array.
func ArrayNames(file, path, target string) (*NPZ, error) {
	names, err := arrays.List(file)
	if err != nil {
		return nil, err
	}
	spec := &NPZ{}
	for _, name := range names {
		plain := strings.ToLower(name)
		x, y := &spec.X, &spec.Y
		if testPart.MatchString(plain) {
			plain, x, y = testPart.ReplaceAllString(plain, ""), &spec.XTest, &spec.YTest
		} else {
			plain = trainPart.ReplaceAllString(plain, "")
		}
		switch {
		case inputArray.MatchString(plain) && *x == "":
			*x = name
		case targetArray.MatchString(plain) && *y == "":
			*y = name
		}
	}
	if target != "" {
		if err := field.OneOf("target", target, names...); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		spec.Y = target
	}
	if spec.XTest == "" || spec.YTest == "" {
		spec.XTest, spec.YTest = "", ""
	}
	shapes, err := shapesOf(file, names)
	if len(names) == 2 && (spec.X == "" || spec.Y == "") && len(shapes) == 2 {
		spec.X, spec.Y = names[0], names[1]
		if len(shapes[spec.X]) < len(shapes[spec.Y]) || spec.X == target {
			spec.X, spec.Y = spec.Y, spec.X
		}
	}
	if spec.X == "" || spec.Y == "" || spec.X == spec.Y {
		var have []string
		for _, name := range names {
			have = append(have, fmt.Sprintf("%s %v", name, shapes[name]))
		}
		return nil, errors.Join(fmt.Errorf("%s: cannot identify the input and target arrays among %s (name them x and y, or write a job with %s)",
			path, diag.List(have), advice.Set("data.npz", map[string]string{"path": path, "x": "NAME", "y": "NAME"})), err)
	}
	return spec, nil
}

// Arrays is like [ArrayNames], and also guesses how the arrays are read. It uses the Target and the Task that are known.
func Arrays(ctx context.Context, file, path string, known Known) (*NPZ, error) {
	spec, err := ArrayNames(file, path, known.Target)
	if err != nil {
		return nil, err
	}
	labels, err := arrays.Open(file, spec.Y)
	if err != nil {
		return nil, err
	}
	defer labels.Close() // only read from
	inputs, err := arrays.Open(file, spec.X)
	if err != nil {
		return nil, err
	}
	defer inputs.Close() // only read from
	if known.Task != Regression {
		if spec.Classes, err = classesIn(ctx, labels, known.Task == Classification); err != nil {
			return nil, err
		}
	}
	x, y := inputs.Shape, labels.Shape
	integerSteps := len(x) > 1 && slices.Equal(x[:2], y) && !strings.HasPrefix(labels.Type, "f")
	c := &clues{
		imageTarget:  len(x) > 2 && min(x[1], x[2]) > 1 && labels.Width()%(x[1]*x[2]) == 0,
		targetOfStep: integerSteps && spec.Classes == 0 && known.Task != Regression,
	}
	if err := c.check(path); err != nil {
		return nil, err
	}
	if spec.Classes == 0 {
		spec.NormalizeTarget = "standard"
	}
	if isTable := len(x) == 2 && inputs.Type != "u1"; isTable { // each column may have its own unit
		spec.Scale, spec.Normalize = 1, "standard"
		return spec, nil
	}
	lows, highs, err := rangesOf(inputs)
	if err != nil {
		return nil, err
	}
	spec.Scale = scaleOf(inputs, max(-slices.Min(lows), slices.Max(highs)))
	if losesFeature(spec.Scale, lows, highs) {
		spec.Scale, spec.Normalize = 1, "standard"
	}
	return spec, nil
}

// shapesOf returns the shapes of the readable arrays, and the joined errors of the others.
func shapesOf(path string, names []string) (shapes map[string][]int, err error) {
	shapes = map[string][]int{}
	for _, name := range names {
		a, e := arrays.Open(path, name)
		if e == nil {
			shapes[name] = a.Shape
			e = a.Close()
		}
		err = errors.Join(err, e)
	}
	return shapes, err
}

// classesIn returns the likely number of classes in a target array, or 0 for regression. If classes are asked
// for, it returns 0 only if the targets can't be class IDs.
func classesIn(ctx context.Context, a *arrays.Reader, asked bool) (classes int, err error) {
	seen := make([]bool, match.MaxClasses)
	a.Rounds = true
	different, y := 0, make([]float32, a.Width())
	for range a.Shape[0] {
		if err := errors.Join(ctx.Err(), a.Next()); err != nil {
			return 0, err
		}
		if err := a.Floats(y, 1); err != nil {
			return 0, fmt.Errorf("%s: %w", a.Name, err)
		}
		if len(y) > 1 { // one-hot?
			one := slices.Index(y, 1)
			if one >= 0 {
				y[one] = 0
			}
			if one < 0 || slices.ContainsFunc(y, func(v float32) bool { return v != 0 }) {
				return 0, nil
			}
			continue
		}
		class := int(y[0])
		if y[0] < 0 || y[0] >= match.MaxClasses || float32(class) != y[0] {
			return 0, nil
		}
		if !seen[class] {
			seen[class] = true
			different++
		}
		classes = max(classes, class+1)
	}
	if len(y) > 1 {
		return len(y), nil
	}
	unlikely := tabular.RowsPerClass*different > a.Shape[0] || classes > 2*different
	if different < 2 || unlikely && !asked {
		return 0, nil
	}
	return classes, nil
}

// rangesOf returns the range of each feature on the last axis, in the first samples of an array.
func rangesOf(a *arrays.Reader) (lows, highs []float64, err error) {
	const some = 1000 // samples examined
	var values []float64
	features := 1
	if len(a.Shape) > 1 {
		features = a.Shape[len(a.Shape)-1]
	}
	for range min(some, a.Shape[0]) {
		if err := a.Next(); err != nil {
			return nil, nil, err
		}
		values = a.Unrounded(values[:0], 1)
		if lows == nil {
			lows, highs = slices.Clone(values[:features]), slices.Clone(values[:features])
		}
		for i, v := range values {
			lows[i%features], highs[i%features] = min(lows[i%features], v), max(highs[i%features], v)
		}
	}
	if lows == nil {
		return []float64{0}, []float64{0}, nil
	}
	return lows, highs, nil
}

// scaleOf returns the divisor that scales the inputs to about 1: 255 for 8-bit images, and otherwise a power of ten.
// largest is their largest absolute value.
func scaleOf(a *arrays.Reader, largest float64) float64 {
	switch {
	case !(largest > 10) || math.IsInf(largest, 0): // invalid values are reported later
		return 1
	case largest <= 256 && len(a.Shape) > 2 || a.Type == "u1":
		return pixelScale
	}
	return math.Pow10(int(math.Ceil(math.Log10(largest))))
}

const pixelScale = 255

// losesFeature reports whether one divisor for all features would leave some feature almost constant: one that is far
// from 0 for its range, or one that is much smaller than another.
func losesFeature(scale float64, lows, highs []float64) bool {
	const farFactor, smallFactor = 100, 10_000
	for i, low := range lows {
		span := highs[i] - low
		isFar, isSmall := farFactor*span < math.Abs(low), scale > pixelScale && smallFactor*span < scale
		isPixel := scale == pixelScale && span >= 1
		if span > 0 && (isFar && !isPixel || isSmall) {
			return true
		}
	}
	return false
}
