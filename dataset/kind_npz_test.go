package dataset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// integerArrays writes the int32 arrays x, with rows of some width, and y.
func integerArrays(t *testing.T, width int, x, y []int32) *NPZ {
	encode := func(shape string, values []int32) []byte {
		file := npyHead("<i4", shape)
		for _, v := range values {
			file = binary.LittleEndian.AppendUint32(file, uint32(v))
		}
		return file
	}
	dir := writeTree(t, map[string][]byte{
		"x.npy": encode(fmt.Sprintf("%d, %d", len(y), width), x),
		"y.npy": encode(fmt.Sprintf("%d,", len(y)), y),
	})
	return &NPZ{Path: dir, X: "x", Y: "y", Scale: 1, RowOrder: RowOrder{KeepOrder: true}}
}

// openArrays returns the training set of a spec, and the values of its samples, each followed by its target.
func openArrays(t *testing.T, spec Spec, env Env) (train Dataset, values []float32) {
	t.Helper()
	env.CacheDir = t.TempDir()
	train, test, err := Open(t.Context(), spec, env)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = Close(train, test) })
	x, y := make([]float32, train.Info().InputLen()), make([]float32, train.Info().Target)
	for i := range train.Len() {
		if _, err := train.Read(i, x, y); err != nil {
			t.Fatal(err)
		}
		values = slices.Concat(values, x, y)
	}
	return train, values
}

func TestArraysAreDescribedSinceNumerics9(t *testing.T) {
	t.Parallel()
	spec := integerArrays(t, 2, []int32{10, 250, 0, 0, -5, 100}, []int32{0, 1, 1})
	spec.Classes = 2
	now, _ := openArrays(t, spec, Env{})
	want := &Array{Features: []tabular.Feature{{Scale: 1, Low: -5, High: 250}}, LeastPeak: 100, Classes: 2}
	stored, err := DecodePreprocessing(PreprocessingOf(now.Info()).Encode())
	if err != nil || !reflect.DeepEqual(stored.Preprocess.Array, want) || !slices.Equal(stored.Input, []int{2}) {
		t.Fatalf("got %s, %v", stored.Encode(), err)
	}
	released, _ := openArrays(t, spec, Env{Numerics: 8})
	if PreprocessingOf(released.Info()) != nil || released.Fingerprint() != now.Fingerprint() {
		t.Errorf("version 8 has other samples, or the preprocessing %s", PreprocessingOf(released.Info()).Encode())
	}
	for want, inputs := range map[string][][]float32{
		"":             {{0, 0}, {34, 0}, {-200, 500}},
		"far outside":  {{0, 600}, {-300, 0}},
		"much smaller": {{0.04, 1}, {-33, 0}},
	} {
		for _, x := range inputs {
			got := ""
			err := stored.Numbers(x, func(w column.Warning) { got += w.Text })
			if err != nil || !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%v: got %q, %v, want %q", x, got, err, want)
			}
		}
	}
}

func TestNormalizedArraysKeepTheStatisticsOfTheirModel(t *testing.T) {
	t.Parallel()
	const large = 100_000_001 // float32 rounds it
	spec := integerArrays(t, 2, []int32{1, -large, 3, large}, []int32{1000, 3000})
	spec.Normalize, spec.NormalizeTarget = "standard", "standard"
	train, values := openArrays(t, spec, Env{})
	if want := []float32{-1, -1, -1, 1, 1, 1}; !slices.Equal(values, want) {
		t.Errorf("got %v, want %v", values, want)
	}
	model, y := PreprocessingOf(train.Info()), []float32{0.5}
	if model.Restore(y); y[0] != 2500 {
		t.Errorf("the output 0.5 stands for %v, want 2500", y[0])
	}
	if err := model.Numbers([]float32{math.MaxFloat32}, nil); err == nil {
		t.Error("a sample with one of two features is accepted")
	}

	later := integerArrays(t, 2, []int32{4, large, 12, large}, []int32{2000, 5000})
	other, err := OtherAt(later.Path, "test", spec, train.Info())
	if err != nil {
		t.Fatal(err)
	}
	for use, open := range map[Spec]Env{other: {}, later: {Fitted: model}} {
		d, values := openArrays(t, use, open)
		if want := []float32{2, 1, 0, 10, 1, 3}; !slices.Equal(values, want) {
			t.Errorf("%T: got %v, want %v", use, values, want)
		}
		const warning = "x.npy: sample 1: value 0 is 12, far outside the range of the training samples, 1 to 3"
		if notes := Notes(d); len(notes) != 1 || !notes[0].Warning || !strings.HasPrefix(notes[0].Text, warning) {
			t.Errorf("%T: got the notes %v", use, notes)
		}
	}
}

// Near 1.7e9, neighboring float32 numbers are 128 apart.
func TestArraysFarFromZeroAreNormalizedInFloat64(t *testing.T) {
	t.Parallel()
	const epoch = 1_700_000_000
	spec := integerArrays(t, 1, []int32{epoch - 10, epoch + 10}, []int32{epoch + 1, epoch + 5})
	spec.Normalize, spec.NormalizeTarget = "standard", "standard"
	if _, values := openArrays(t, spec, Env{Numerics: 13}); !slices.Equal(values, []float32{0, 0, 0, 0}) {
		t.Errorf("numerics 13 has the samples %v", values)
	}
	train, values := openArrays(t, spec, Env{Numerics: 14})
	if want := []float32{-1, -1, 1, 1}; !slices.Equal(values, want) {
		t.Errorf("got %v, want %v", values, want)
	}

	later := integerArrays(t, 1, []int32{epoch + 5}, []int32{epoch + 2})
	other, err := OtherAt(later.Path, "test", spec, train.Info())
	if err != nil {
		t.Fatal(err)
	}
	model := PreprocessingOf(train.Info())
	for use, open := range map[Spec]Env{other: {}, later: {Fitted: model}} {
		if _, values := openArrays(t, use, open); !slices.Equal(values, []float32{0.5, -0.5}) {
			t.Errorf("%T: got %v, want [0.5 -0.5]", use, values)
		}
	}
	x := make([]float32, 1)
	err = spec.Inputs(later.Path, func(_ int, _ []int, values []float64, bad error) error {
		return errors.Join(bad, model.Numbers64(values, x, nil))
	})
	if err != nil || x[0] != 0.5 {
		t.Errorf("inference gets %v, %v, want 0.5", x, err)
	}

	for remedy, raw := range map[string]NPZ{
		"normalize:": {NormalizeTarget: "standard"}, "normalize_target:": {Normalize: "minmax"},
	} {
		spec.Normalize, spec.NormalizeTarget = raw.Normalize, raw.NormalizeTarget
		_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
		if err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("without %s the error is %v", remedy, err)
		}
	}
}
