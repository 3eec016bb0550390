package dataset

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// npyFile returns an .npy file with the values of a slice, in the byte order of descr.
func npyFile(t testing.TB, descr, shape string, values any) []byte {
	var order binary.ByteOrder = binary.LittleEndian
	if descr[0] == '>' {
		order = binary.BigEndian
	}
	file, err := binary.Append(npyHead(descr, shape), order, values)
	must(t, err)
	return file
}

// shopArrays writes two training samples and a validation sample.
func shopArrays(t *testing.T) (*Arrays, Env) {
	dir := writeTree(t, map[string][]byte{
		"train/photo.npy":  npyFile(t, "|u1", "2, 1, 2", []byte{0, 51, 102, 255}),
		"train/user.npy":   npyFile(t, "|u1", "2,", []byte{7, 8}),
		"train/price.npy":  npyFile(t, "<f8", "2,", []float64{0.5, -1}),
		"train/mask.npy":   npyFile(t, "<i8", "2, 1, 2", []int64{0, 1, 2, 0}),
		"train/weight.npy": npyFile(t, "<f4", "2,", []float32{2, 0}),
		"held/photo.npy":   npyFile(t, "|u1", "1, 1, 2", []byte{255, 0}),
		"held/user.npy":    npyFile(t, "<i4", "1, 1", []int32{300}),
		"held/price.npy":   npyFile(t, "<f4", "1,", []float32{4}),
		"held/mask.npy":    npyFile(t, "|b1", "1, 1, 2", []bool{true, false}),
		"held/weight.npy":  npyFile(t, "<i2", "1,", []int16{3}),
	})
	return &Arrays{
		Path: "train", Validation: "held", SampleWeight: "weight",
		Inputs:  []InputArray{{Name: "photo", Scale: 255}, {Name: "user"}},
		Targets: []TargetArray{{Name: "price"}, {Name: "mask", Classes: 3}},
	}, Env{Dir: dir, CacheDir: t.TempDir()}
}

// plainArrays writes an input and a numeric target.
func plainArrays(t *testing.T, x, y []byte) *Arrays {
	dir := writeTree(t, map[string][]byte{"x.npy": x, "y.npy": y})
	return &Arrays{Path: dir, Inputs: []InputArray{{Name: "x"}}, Targets: []TargetArray{{Name: "y"}}}
}

func TestArraysAreReadAsTheyAre(t *testing.T) {
	spec, env := shopArrays(t)
	d, _ := opened(t, spec, env)
	info := Info{
		Name: "arrays", Input: []int{3}, Target: 3,
		Inputs: []Part{{"photo", []int{1, 2}}, {"user", []int{1}}},
		Labels: []Label{{Name: "price", Len: 1}, {Name: "mask", Len: 2, Classes: 3, Sequence: true}},
	}
	samples := []sample{
		{0, []float32{0, 0.2, 7}, []float32{0.5, 0, 1}},
		{1, []float32{0.4, 1, 8}, []float32{-1, 2, 0}},
		{2, []float32{1, 0, 300}, []float32{4, 1, 0}},
	}
	weights := mapped([]int{0, 1, 2}, Weights(d).Weight)
	want := []any{info, samples, []float32{2, 0, 3}, 1}
	if diff := cmp.Diff(want, []any{d.Info(), readAll(t, d), weights, HeldOut(d)}); diff != "" {
		t.Error(diff)
	}
	if left, err := os.ReadDir(env.CacheDir); err != nil || len(left) > 0 {
		t.Errorf("the cache has %v, %v", left, err)
	}
}

func TestArraysOfEveryTypeHaveTheSameValues(t *testing.T) {
	columns := npyFile(t, "<f4", "2, 2", []float32{1, 3, 2, 4})
	files := map[string][]byte{"Fortran order": bytes.Replace(columns, []byte("False"), []byte("True "), 1)}
	for descr, values := range map[string]any{
		"|u1": []byte{1, 2, 3, 4}, "|i1": []int8{1, 2, 3, 4}, "<u2": []uint16{1, 2, 3, 4}, "<i4": []int32{1, 2, 3, 4},
		">i8": []int64{1, 2, 3, 4}, "<f2": []uint16{0x3c00, 0x4000, 0x4200, 0x4400},
		"<f4": []float32{1, 2, 3, 4}, ">f4": []float32{1, 2, 3, 4}, "<f8": []float64{1, 2, 3, 4},
	} {
		files[descr] = npyFile(t, descr, "2, 2", values)
	}
	for name, file := range files {
		for _, scale := range []float32{1, 7, 255} {
			spec := plainArrays(t, file, file)
			spec.Inputs[0].Scale = float64(scale)
			d, _ := opened(t, spec, Env{})
			want := sample{1, []float32{3 / scale, 4 / scale}, []float32{3, 4}}
			if diff := cmp.Diff(want, read(t, d, 1)); diff != "" {
				t.Errorf("%s, scale %v: %s", name, scale, diff)
			}
		}
	}
}

func TestErrorsInArraysNameTheFileAndTheRow(t *testing.T) {
	for _, c := range []struct {
		name, shape string
		values      []float64
		want        string
	}{
		{"train/photo", "2, 1, 2", []float64{0, 0, 0, math.NaN()}, "row 1: value 1 is NaN"},
		{"held/user", "1,", []float64{1e39}, "row 0: value 0 is 1e+39"},
		{"train/price", "2,", []float64{0, math.Inf(1)}, "row 1: value 0 is +Inf"},
		{"train/mask", "2, 1, 2", []float64{0, 0, 0, 3}, "row 1: class id is 3, want an integer from 0 to 2"},
		{"held/mask", "1, 1, 2", []float64{0, -1}, "row 0: class id is -1"},
		{"held/mask", "1, 1, 2", []float64{0.5, 0}, "row 0: class id is 0.5"},
		{"train/weight", "2,", []float64{1, -1}, "row 1: the weight is -1"},
		{"train/weight", "2,", []float64{1, math.NaN()}, "row 1: value 0 is NaN"},
		{"train/weight", "1,", []float64{1}, "1 rows, but"},
		{"held/weight", "1, 2", []float64{1, 1}, "shape [1 2], expected one weight"},
		{"train/user", "3,", []float64{1, 2, 3}, "3 rows, but"},
		{"held/photo", "1, 2, 1", []float64{1, 2}, "rows of shape [2 1], but"},
		{"train/user", "2000000000,", []float64{1}, "the file is truncated after 1 of 2000000000 rows"},
		{"train/user", "2,", []float64{1, 2, 3}, "trailing bytes"},
	} {
		spec, env := shopArrays(t)
		path := filepath.Join(env.Dir, c.name+".npy")
		writeFile(t, path, npyFile(t, "<f8", c.shape, c.values))
		if _, _, err := Open(t.Context(), spec, env); !strings.Contains(fmt.Sprint(err), path+": "+c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestErrorsInTheSpecOfArraysNameTheField(t *testing.T) {
	spec := &Arrays{
		Inputs:  []InputArray{{Name: "x", Scale: math.NaN()}, {Name: "x"}, {Name: "../x"}},
		Targets: []TargetArray{{Name: "y", Classes: 1}, {Name: "Y"}, {}}, SampleWeight: "w.npy",
	}
	for _, want := range []string{
		"path", "inputs[0].scale", "inputs[1].name", "inputs[2].name",
		"targets[0].classes", "targets[1].name", "targets[2].name", "sample_weight",
	} {
		if err := spec.Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s is not in %v", want, err)
		}
	}
}

func TestCopiesOfArraysAreTheSameData(t *testing.T) {
	spec, env := shopArrays(t)
	d, _ := opened(t, spec, env)
	dir := filepath.Join(t.TempDir(), "packed")
	must(t, Pack(t.Context(), spec, env, dir))
	peers, err := NewShare(t.Context(), spec, d, nil)
	must(t, err)
	for name, env := range map[string]Env{
		"packed": {Packed: dir},
		"peers":  {Peers: peers, KeepDir: t.TempDir(), KeepBytes: 1 << 20},
	} {
		copied, _ := opened(t, spec, env)
		sameSamples(t, name, d, copied)
		const want = 3*4 + 2 + 4 // the photo stays in bytes
		if size := packedBelow(copied).r.PayloadLen(0); size != want || HeldOut(copied) != 1 {
			t.Errorf("%s: records of %d bytes, and %d validation samples", name, size, HeldOut(copied))
		}
	}
}

func TestArraysWithoutTargetsCanBeCopied(t *testing.T) {
	spec, env := shopArrays(t)
	spec.Targets = nil
	d, _ := opened(t, spec, env)
	if target := d.Info().Target; target != 0 {
		t.Errorf("the target has %d values, want none", target)
	}
	dir := filepath.Join(t.TempDir(), "packed")
	must(t, Pack(t.Context(), spec, env, dir))
	peers, err := NewShare(t.Context(), spec, d, nil)
	must(t, err)
	for name, env := range map[string]Env{
		"packed": {Packed: dir},
		"peers":  {Peers: peers, KeepDir: t.TempDir(), KeepBytes: 1 << 20},
	} {
		copied, _ := opened(t, spec, env)
		sameSamples(t, name, d, copied)
	}
}

func TestInputArraysMayBeAllowedValuesThatAreNotFinite(t *testing.T) {
	otherNaN := math.Float64frombits(0xfff8123400000000)
	x := npyFile(t, "<f8", "1, 3", []float64{otherNaN, math.Inf(-1), 1})
	spec := plainArrays(t, x, npyFile(t, "<f8", "1,", []float64{0}))
	spec.AllowNonfinite = true
	dir := filepath.Join(t.TempDir(), "packed")
	must(t, Pack(t.Context(), spec, Env{}, dir))
	for name, env := range map[string]Env{"in place": {}, "packed": {Packed: dir}} {
		d, _ := opened(t, spec, env)
		values := make([]float32, 3)
		_, err := d.Read(0, values, make([]float32, 1))
		must(t, err)
		got := []uint32{math.Float32bits(values[0]), math.Float32bits(values[1]), math.Float32bits(values[2])}
		if want := []uint32{0x7fc00000, 0xff800000, 0x3f800000}; !slices.Equal(got, want) {
			t.Errorf("%s: got %x, want %x", name, got, want)
		}
	}

	spec = plainArrays(t, x, x)
	spec.AllowNonfinite = true
	if _, _, err := Open(t.Context(), spec, Env{}); !strings.Contains(fmt.Sprint(err), "y.npy: row 0: value 0 is NaN") {
		t.Errorf("got %v for a target that is NaN", err)
	}
}

// Stored runs resume only with this fingerprint, which also depends on the size of a block.
func TestTheFingerprintOfArraysIsRecorded(t *testing.T) {
	file := npyFile(t, "|u1", "30000,", bytes.Repeat([]byte{1, 2, 3}, 10000))
	spec := plainArrays(t, file, file)
	spec.Validation, spec.SampleWeight = spec.Path, "y"
	d, _ := opened(t, spec, Env{})
	if got, want := fmt.Sprintf("%.8x", d.Fingerprint()), "76426d313c247575"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	spec.Inputs[0].Scale = 2
	if scaled, _ := opened(t, spec, Env{}); scaled.Fingerprint() == d.Fingerprint() {
		t.Error("the scale of bytes is not in the fingerprint")
	}
}

func TestAnArrayThatChangesIsNotTrainedOn(t *testing.T) {
	const rows = 100_000 // more than a page has bytes
	file := npyFile(t, "|u1", "100000,", bytes.Repeat([]byte{1}, rows))
	for _, mappedBefore := range []int64{0, mappedArrayBytes} {
		spec := plainArrays(t, file, file)
		d := &arraySamples{mappedBytes: mappedBefore}
		t.Cleanup(func() { must(t, Close(d)) })
		must(t, d.openColumns(spec, Env{}))
		d.describe(spec)
		must(t, d.index(t.Context()))
		writeFile(t, filepath.Join(spec.Path, "x.npy"), npyFile(t, "|u1", "100000,", []byte{1, 9}))
		for _, i := range []int{1, 2, rows - 1} {
			x := []float32{0}
			_, err := d.Read(i, x, []float32{0})
			isOriginal := err == nil && x[0] == 1 // some systems keep the pages of a private mapping
			if !isOriginal && !strings.Contains(fmt.Sprint(err), fmt.Sprint("row ", i)) {
				t.Errorf("sample %d: got %v, %v", i, x, err)
			}
		}
	}
}

func TestInferenceJoinsTheInputArrays(t *testing.T) {
	spec, env := shopArrays(t)
	path := filepath.Join(env.Dir, "new.npz")
	writeFile(t, path, asZip(t, map[string][]byte{
		"photo.npy": npyFile(t, "|u1", "2, 1, 2", []byte{0, 51, 102, 255}),
		"user.npy":  npyFile(t, "<i8", "2,", []int64{7, 8}),
	}))
	var got []float32
	must(t, spec.readInputs(path, func(_ int, _ []int, x []float64, invalid error) error {
		got = append(got, mapped(x, func(v float64) float32 { return float32(v) })...)
		return invalid
	}))
	if want := []float32{0, 0.2, 7, 0.4, 1, 8}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
