package dataset

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

func npz(x, y string) *NPZ {
	return &NPZ{Path: filepath.Join("testdata", "golden.npz"), X: x, Y: y, Classes: 2, Scale: 1, RowOrder: RowOrder{KeepOrder: true}}
}

// golden.npz was written by npz.py, beside it.
func TestEveryTypeOfNumPyIsRead(t *testing.T) {
	for _, x := range []string{"u1", "i1", "u2", ">i2", "u4", "<i4", "u8", ">i8", "f4", ">f8"} {
		for _, y := range []string{"y", "onehot"} {
			spec := npz(x, y)
			spec.XTest, spec.YTest = x, y
			train, test := opened(t, spec, Env{CacheDir: t.TempDir()})
			want := []sample{
				{0, []float32{0, 2, 4, 6, 8, 10}, []float32{1}},
				{1, []float32{12, 14, 16, 18, 20, 22}, []float32{0}},
			}
			if y == "onehot" {
				want[0].Y, want[1].Y = []float32{0, 1}, []float32{1, 0}
			}
			if diff := cmp.Diff(want, readAll(t, train)); diff != "" {
				t.Errorf("%s, %s: %s", x, y, diff)
			}
			if diff := cmp.Diff([]int{3, 2}, train.Info().Input); diff != "" || test.ID(1) != 3 {
				t.Errorf("%s: shape %s, id %d", x, diff, test.ID(1))
			}
		}
	}
	half, _ := opened(t, npz("half", "y"), Env{CacheDir: t.TempDir()})
	if diff := cmp.Diff([]float32{6, 7, 8, 9, 10, 11}, read(t, half, 1).X); diff != "" {
		t.Errorf("float16: %s", diff)
	}
	spec := npz("u1", "y")
	spec.Scale = 255
	d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	if d.(*packed).Encoding != inBytes || read(t, d, 1).X[5] != float32(22)/255 {
		t.Errorf("bytes are kept as %s", d.(*packed).Encoding)
	}
}

// npyHead returns the header of an .npy file.
func npyHead(descr, shape string) []byte {
	text := "{'descr': '" + descr + "', 'fortran_order': False, 'shape': " + shape + ", }\n"
	return append([]byte{0x93, 'N', 'U', 'M', 'P', 'Y', 2, 0, byte(len(text)), 0, 0, 0}, text...)
}

func TestArraysOfADirectory(t *testing.T) {
	files := map[string][]byte{
		"x.npy":   append(npyHead("|u1", "(2, 1)"), 7, 9),
		"y.npy":   append(npyHead("|u1", "(2,)"), 1, 0),
		"cut.npy": append(npyHead("<i4", "(2, 1)"), 7, 0, 0, 0, 1),
		"lie.npy": append(npyHead("<i4", "(2, 9999999)"), 7),
		"fat.npy": append(npyHead("<i4", "(2, 9, 9999999999)"), 7),
		"end.npy": append(npyHead("|u1", "(2, 1)"), 7, 9, 0),
		"txt.npy": []byte("numbers!"),
		"str.npy": append(npyHead("<U1", "(2,)"), "a\x00\x00\x00b\x00\x00\x00"...),
	}
	spec := npz("x", "y")
	spec.Path = writeTree(t, files)
	d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	if diff := cmp.Diff([]sample{{0, []float32{7}, []float32{1}}, {1, []float32{9}, []float32{0}}}, readAll(t, d)); diff != "" {
		t.Error(diff)
	}
	if notes := Notes(d); len(notes) != 1 || !strings.HasPrefix(notes[0].Text, "unused arrays: cut, end, fat, lie, str, txt ") {
		t.Errorf("the notes are %v", notes)
	}
	for x, want := range map[string]string{
		"cut":  "cut.npy: offset 77: the file is truncated",
		"lie":  "lie.npy: offset 79: the file is truncated",
		"fat":  "a sample has more than 268435456 bytes",
		"end":  "end.npy: offset 74: trailing bytes after the last sample",
		"txt":  "txt.npy: offset 8: the file starts with 6e 75 6d 62 65 72 73 21, want",
		"str":  "str.npy: offset 70: the array holds strings or objects, expected numbers",
		"none": "none.npy: no such file or directory",
	} {
		spec.X = x
		if _, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", x, err, want)
		}
	}
}

func TestArraysThatAreNotADatasetAreErrors(t *testing.T) {
	for x, want := range map[string]string{
		"huge": "golden.npz: huge: sample 0: value 1 is 1.6777217e+07, which float32 cannot represent exactly",
		"nan":  "golden.npz: nan: sample 0: value 0 is NaN, expected a finite number in the range of float32",
		"flat": "golden.npz: flat: shape [2], expected at least two axes",
		"none": `there is no array "none" (choose x and y from the available arrays: y, onehot, u1`,
	} {
		if _, _, err := Open(t.Context(), npz(x, "y"), Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", x, err, want)
		}
	}
	for y, want := range map[string]string{
		"three": "golden.npz: three: 3 samples, but testdata/golden.npz: u1 has 2",
		"u1":    "golden.npz: u1: shape [2 3 2], expected one or two axes",
		"flat":  "",
	} {
		_, _, err := Open(t.Context(), npz("u1", y), Env{CacheDir: t.TempDir()})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", y, err, want)
		}
	}
	bad := &NPZ{Classes: 1, XTest: "x"}
	if err := bad.Validate(); err == nil || strings.Count(err.Error(), "(want ") != 6 {
		t.Errorf("got %v, want six errors", err)
	}
}

func TestAMissingNPZIsReported(t *testing.T) {
	spec := npz("x", "y")
	spec.Path = filepath.Join(t.TempDir(), "none.npz")
	if _, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

func TestSortedArraysAreShuffled(t *testing.T) {
	const n = 200
	x, y := npyHead("|u1", "(200, 1)"), npyHead("|u1", "(200,)")
	for i := range n {
		x, y = append(x, byte(i)), append(y, byte(4*i/n))
	}
	spec := &NPZ{Path: writeTree(t, map[string][]byte{"x.npy": x, "y.npy": y}), X: "x", Y: "y", Classes: 4, Scale: 1}
	d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	last := map[float32]int{}
	for i, s := range readAll(t, d) {
		if s.X[0] != float32(s.ID) || s.Y[0] != float32(4*s.ID/n) {
			t.Fatalf("sample %d is %v", i, s)
		}
		if i >= n*3/4 {
			last[s.Y[0]]++
		}
	}
	if len(last) != 4 {
		t.Errorf("the last quarter has the classes %v", last)
	}
	spec.KeepOrder = true
	d, _ = opened(t, spec, Env{CacheDir: t.TempDir()})
	if got := read(t, d, 7); got.ID != 7 {
		t.Errorf("kept in its order, sample 7 is %v", got)
	}
	spec.KeepOrder = false
	if d, _ = opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: numerics.Released}); read(t, d, 7).ID != 7 {
		t.Errorf("numerics version %d shuffles", numerics.Released)
	}
}

func TestArraysInFortranOrderAreRead(t *testing.T) {
	// numpy.asfortranarray(numpy.arange(12, dtype=">u2").reshape(2, 3, 2))
	x := bytes.Replace(npyHead(">u2", "(2, 3, 2)"), []byte("False"), []byte("True "), 1)
	for _, v := range []byte{0, 6, 2, 8, 4, 10, 1, 7, 3, 9, 5, 11} {
		x = append(x, 0, v)
	}
	spec := npz("x", "y")
	spec.Path = writeTree(t, map[string][]byte{"x.npy": x, "y.npy": append(npyHead("|u1", "(2,)"), 1, 0)})
	d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	want := []sample{{0, []float32{0, 1, 2, 3, 4, 5}, []float32{1}}, {1, []float32{6, 7, 8, 9, 10, 11}, []float32{0}}}
	if diff := cmp.Diff(want, readAll(t, d)); diff != "" {
		t.Error(diff)
	}
}

func TestArraysMayHaveALabelForEachTimeStep(t *testing.T) {
	dir := writeTree(t, map[string][]byte{
		"x.npy":      append(npyHead("|u1", "(2, 3)"), 1, 2, 3, 4, 5, 6),
		"tags.npy":   append(npyHead("|u1", "(2, 3)"), 0, 1, 1, 2, 0, 1),
		"onehot.npy": append(npyHead("|u1", "(2, 3)"), 0, 1, 0, 1, 0, 0),
	})
	for _, c := range []struct {
		y                string
		classes, version int
		sequence         bool
	}{{"tags", 4, 0, true}, {"tags", 3, 0, true}, {"onehot", 2, 0, true}, {"onehot", 3, 0, false}, {"tags", 0, 0, false}, {"tags", 3, numerics.Second, false}} {
		spec := npz("x", c.y)
		spec.Path, spec.Classes = dir, c.classes
		d, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: c.version})
		if info := d.Info(); info.Sequence != c.sequence || info.Target != 3 || c.y == "tags" && !cmp.Equal(readAll(t, d)[1].Y, []float32{2, 0, 1}) {
			t.Errorf("%+v: %+v", c, info)
		}
	}
	spec := npz("x", "tags")
	spec.Path = dir
	if _, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "tags.npy: sample 1: class id is 2, want an integer from 0 to 1") {
		t.Errorf("an ID that is too large: %v", err)
	}
}
