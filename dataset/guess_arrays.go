package dataset

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// isArrays reports whether a path is that of arrays of NumPy, as the kind npz reads them.
func isArrays(path string) bool {
	if strings.EqualFold(filepath.Ext(path), ".npz") {
		return true
	}
	files, err := filepath.Glob(filepath.Join(path, "*.npy"))
	return err == nil && len(files) > 0
}

// Names that programs and people give to the arrays of inputs, those of targets, and their parts.
var (
	inputArray  = regexp.MustCompile(`^(x|data|inputs?|features?|images?|imgs?|samples?)$`)
	targetArray = regexp.MustCompile(`^(y|targets?|labels?|class|classes|outputs?)$`)
	testPart    = regexp.MustCompile(`^test(ing)?[_.-]?|[_.-]?test(ing)?$`)
	trainPart   = regexp.MustCompile(`^train(ing)?[_.-]?|[_.-]?train(ing)?$`)
)

// guessArrays finds the arrays to train with by their names. Two without such names are told apart by their shapes.
func guessArrays(ctx context.Context, path, target string, env Env) (*Guess, error) {
	names, err := arraysIn(env.at(path))
	if err != nil {
		return nil, err
	}
	spec := &NPZ{Path: path, Scale: 1}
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
	shapes, err := shapesOf(env.at(path), names)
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
		return nil, errors.Join(fmt.Errorf("%s: the names of the arrays don't say which has the inputs and which the targets: %s (call them x and y, or write a job with data: {npz: {path: %s, x: NAME, y: NAME}})",
			path, someOf(have), path), err)
	}
	g := &Guess{Spec: spec, Notes: []string{fmt.Sprintf("Array %s is taken for the inputs, and %s for what is predicted", spec.X, spec.Y)}}
	if spec.Classes, err = classesIn(ctx, env.at(path), spec.Y); err != nil {
		return nil, err
	}
	spec.Scale, err = scaleOf(env.at(path), spec.X)
	return g, err
}

// shapesOf returns the shapes of arrays. It leaves out those that can't be read, and joins why.
func shapesOf(path string, names []string) (shapes map[string][]int, err error) {
	shapes = map[string][]int{}
	for _, name := range names {
		a, e := openArray(path, name)
		if e == nil {
			shapes[name] = a.shape
			e = a.Close()
		}
		err = errors.Join(err, e)
	}
	return shapes, err
}

// classesIn returns the number of classes that an array of targets seems to have, 0 if it has numbers to predict.
func classesIn(ctx context.Context, path, name string) (classes int, err error) {
	a, err := openArray(path, name)
	if err != nil {
		return 0, err
	}
	defer a.Close() // only read from
	seen := make([]bool, maxClasses)
	different, y := 0, make([]float32, a.width())
	for range a.shape[0] {
		if err := errors.Join(ctx.Err(), a.next()); err != nil {
			return 0, err
		}
		if err := a.floats(y, 1); err != nil {
			return 0, fmt.Errorf("%s: %w", a.name, err)
		}
		class, ok := Info{Target: len(y), Classes: max(len(y), 2)}.ClassOf(y)
		if len(y) == 1 {
			class, ok = int(y[0]), isClass(y[0], maxClasses)
		} else if ones := slices.Clone(y); ok { // one of them is 1, the others are 0
			ones[class]--
			ok = !slices.ContainsFunc(ones, func(v float32) bool { return v != 0 })
		}
		if !ok {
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
	if different < 2 || rowsPerClass*different > a.shape[0] || classes > 2*different {
		return 0, nil
	}
	return classes, nil
}

// scaleOf returns what the inputs of an array should be divided by, so that they are about 1: 255 for the bytes of pictures, else
// a power of ten.
func scaleOf(path, name string) (float64, error) {
	a, err := openArray(path, name)
	if err != nil {
		return 0, err
	}
	defer a.Close()   // only read from
	const some = 1000 // samples that are looked at
	largest := 0.
	for range min(some, a.shape[0]) {
		if err := a.next(); err != nil {
			return 0, err
		}
		for value := range slices.Chunk(a.rec, len(a.rec)/a.width()) {
			v, _ := a.value(value)
			largest = max(largest, math.Abs(v))
		}
	}
	switch {
	case !(largest > 10) || math.IsInf(largest, 0): // a value that can't be read is reported later
		return 1, nil
	case largest <= 256 && len(a.shape) > 2 || a.kind == "u1":
		return 255, nil
	}
	return math.Pow10(int(math.Ceil(math.Log10(largest)))), nil
}
