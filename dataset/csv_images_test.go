package dataset

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// homesWith writes a table and images of 2×1 pixels into a directory, and returns a spec that reads it in its order. The red of
// the left pixel is the image's value.
func homesWith(t testing.TB, table string, images map[string]uint8) *CSV {
	t.Helper()
	dir := t.TempDir()
	for name, red := range images {
		img := image.NewNRGBA(image.Rect(0, 0, 2, 1))
		img.SetNRGBA(0, 0, color.NRGBA{red, 0, 0, 255})
		img.SetNRGBA(1, 0, color.NRGBA{0, 0, 255, 255})
		writePNG(t, filepath.Join(dir, name), img)
	}
	if err := os.WriteFile(filepath.Join(dir, "homes.csv"), []byte(table), 0o644); err != nil {
		t.Fatal(err)
	}
	spec := newCSV()
	spec.Path, spec.Target, spec.Pictures, spec.Size = filepath.Join(dir, "homes.csv"), "price", []string{"photo"}, []int{1, 2}
	spec.Normalize, spec.NormalizeTarget, spec.KeepOrder = "none", "none", true
	return spec
}

func writePNG(t testing.TB, path string, img image.Image) {
	t.Helper()
	var b bytes.Buffer
	if err := png.Encode(&b, img); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// open opens a spec for a loss for numbers.
func open(t testing.TB, spec Spec) Dataset {
	t.Helper()
	d, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Target: "number"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { Close(d) })
	return d
}

const threeHomes = "photo,area,price\na/1.png,40,100\na/2.png,90,300\na/1.png,60,200\n"

func TestImagesOfATableComeBeforeItsNumbers(t *testing.T) {
	spec := homesWith(t, threeHomes, map[string]uint8{"a/1.png": 51, "a/2.png": 255})
	d := open(t, spec)
	want := []Part{{"photo", []int{1, 2, 3}}, {"table", []int{1}}}
	if info := d.Info(); !cmp.Equal(info.Inputs, want) || !slices.Equal(info.Input, []int{7}) {
		t.Errorf("a sample is %v of %v", info.Input, info.Inputs)
	}
	for i, x := range [][]float32{{0.2, 0, 0, 0, 0, 1, 40}, {1, 0, 0, 0, 0, 1, 90}, {0.2, 0, 0, 0, 0, 1, 60}} {
		if got := read(t, d, i).X; !slices.Equal(got, x) {
			t.Errorf("row %d is %v, want %v", i, got, x)
		}
	}

	at := filepath.Join(t.TempDir(), "packed")
	if err := Pack(t.Context(), spec, Env{CacheDir: t.TempDir(), Target: "number"}, at); err != nil {
		t.Fatal(err)
	}
	packed := open(t, &Packed{Path: at})
	if packed.Fingerprint() != d.Fingerprint() || !slices.Equal(read(t, packed, 1).X, read(t, d, 1).X) {
		t.Error("packed data are others")
	}
	if n, err := Verify(t.Context(), at, Env{}); n != 3 || err != nil {
		t.Errorf("verified %d samples: %v", n, err)
	}

	stored, err := DecodePreprocessing(PreprocessingOf(d.Info()).Encode())
	if err != nil {
		t.Fatal(err)
	}
	x := make([]float32, 7)
	row := map[string]string{"area": "90", "photo": filepath.Join(filepath.Dir(spec.Path), "a", "2.png")}
	if err := stored.Row(func(name string) string { return row[name] }, x); err != nil || !slices.Equal(x, read(t, d, 1).X) {
		t.Errorf("a row to predict is %v, %v", x, err)
	}
}

func TestATableOfImagesAloneHasTheirShape(t *testing.T) {
	d := open(t, homesWith(t, "Photo,price\n1.png,5\n1.png,6\n", map[string]uint8{"1.png": 0}))
	if info := d.Info(); !slices.Equal(info.Input, []int{1, 2, 3}) || !cmp.Equal(info.Inputs, []Part{{"Photo", []int{1, 2, 3}}}) {
		t.Errorf("a sample is %v of %v", info.Input, info.Inputs)
	}
}

func TestImagesAreFoundAsPeopleNameThem(t *testing.T) {
	for _, name := range []string{"a/1.png", `a\1.png`, "a/1", "a/1.PNG", " a/1.png ", "./a/../a/1.png"} {
		d := open(t, homesWith(t, "photo;area;price\n"+name+";40;1\n"+name+";50;2\n", map[string]uint8{"a/1.png": 255}))
		if x := read(t, d, 0).X; x[0] != 1 {
			t.Errorf("%q is read as %v", name, x)
		}
	}
	spec := homesWith(t, "photo,area,price\n7,40,1\n7,50,2\n", map[string]uint8{"elsewhere/7.png": 255})
	spec.Directory = filepath.Join(filepath.Dir(spec.Path), "elsewhere")
	if x := read(t, open(t, spec), 0).X; x[0] != 1 {
		t.Errorf("an image in another directory is read as %v", x)
	}
}

func TestRowsWithoutAnImageAreBroken(t *testing.T) {
	spec := homesWith(t, threeHomes+"a/3.png,1e6,1\n,1e6,1\nhttps://host/1.png,1e6,1\nhomes.csv,1e6,1\na,1e6,1\n", map[string]uint8{"a/1.png": 0, "a/2.png": 0})
	_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Target: "number"})
	for _, want := range []string{
		"homes.csv:5: column photo: a/3.png: no such file or directory in ",
		"homes.csv:6: column photo: the value is missing in an image column", "homes.csv:7: column photo: https://host/1.png: URLs are not supported",
		"homes.csv:8: column photo: homes.csv: offset 0: not an image", "homes.csv:9: column photo: a: it is a directory",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	spec.OnBroken, spec.Normalize = "skip", "minmax"
	d := open(t, spec)
	if d.Len() != 3 || len(Skipped(d)) != 5 {
		t.Fatalf("%d samples are left, and %d rows skipped", d.Len(), len(Skipped(d)))
	}
	if x := read(t, d, 1).X; x[6] != 1 { // 90 is the greatest area of the others
		t.Errorf("skipped rows count for the scale of a column: %v", x)
	}
}

func TestNotesMentionImages(t *testing.T) {
	var table strings.Builder
	table.WriteString("photo,area,price\n")
	for i := range 30 {
		fmt.Fprintf(&table, "photos/%d.jpg,%d,%d\n", i, 40+i%7, 100*i)
	}
	spec := homesWith(t, table.String(), nil)
	g, err := GuessSpec(t.Context(), spec.Path, Hints{}, Env{CacheDir: t.TempDir()})
	if err != nil || g.Columns[0] != "photo: image paths (set pictures: [photo] to load the images)" || len(g.Spec.(*CSV).Pictures) > 0 {
		t.Errorf("%v: columns %q", err, g.Columns)
	}
	found := homesWith(t, strings.ReplaceAll(table.String(), "jpg", "png"), map[string]uint8{"photos/0.png": 9})
	if g, err = GuessSpec(t.Context(), filepath.Dir(found.Path), Hints{}, Env{CacheDir: t.TempDir()}); err != nil || !slices.Equal(g.Spec.(*CSV).Pictures, []string{"photo"}) {
		t.Errorf("the first image is there: got %+v, %v", g, err)
	}
	spec.Pictures = nil
	const want = `column photo is not used as a feature: it contains image paths, such as "photos/0.jpg" in line 2 (set pictures: [photo] to load the images)`
	if notes := Notes(open(t, spec)); !slices.ContainsFunc(notes, func(n Note) bool { return n.Text == want }) {
		t.Errorf("got %v, want %s", notes, want)
	}
}

func TestAChangedImageIsReadAgain(t *testing.T) {
	spec := homesWith(t, threeHomes, map[string]uint8{"a/1.png": 0, "a/2.png": 0})
	env := Env{CacheDir: t.TempDir(), Target: "number"}
	red := func() float32 {
		d, _, err := Open(t.Context(), spec, env)
		if err != nil {
			t.Fatal(err)
		}
		defer Close(d)
		return read(t, d, 1).X[0]
	}
	before := red()
	img := image.NewNRGBA(image.Rect(0, 0, 2, 1))
	img.SetNRGBA(0, 0, color.NRGBA{255, 0, 0, 255})
	writePNG(t, filepath.Join(filepath.Dir(spec.Path), "a", "2.png"), img)
	if after := red(); before != 0 || after != 1 {
		t.Errorf("the image was %v and is %v, want 0 and 1", before, after)
	}
}

func TestDeepGrayOfATableKeepsItsLevels(t *testing.T) {
	spec := homesWith(t, threeHomes, nil)
	spec.Color = "gray"
	for name, v := range map[string]uint16{"a/1.png": 4095, "a/2.png": 2048} {
		img := image.NewGray16(image.Rect(0, 0, 2, 1))
		img.SetGray16(0, 0, color.Gray16{v})
		writePNG(t, filepath.Join(filepath.Dir(spec.Path), name), img)
	}
	d := open(t, spec)
	if a, b := read(t, d, 0).X, read(t, d, 1).X; a[0] != 1 || b[0] < 0.5 || b[0] > 0.501 || b[2] != 90 {
		t.Errorf("12 bits are read as %v and %v", a, b)
	}
}

func TestColumnsOfImagesAreChecked(t *testing.T) {
	for want, change := range map[string]func(*CSV){
		`pictures: there is no column "image"`:                             func(c *CSV) { c.Pictures = []string{"image"} },
		"size: [5] is not allowed":                                         func(c *CSV) { c.Size = []int{5} },
		`color: "blue" is not allowed`:                                     func(c *CSV) { c.Color = "blue" },
		`pictures[0]: "price" is not allowed (want each column`:            func(c *CSV) { c.Pictures = []string{"price"} },
		"column table would duplicate the input name table (rename the co": func(c *CSV) { c.Pictures = []string{"table"} },
	} {
		spec := homesWith(t, "photo,area,table,price\n1.png,2,1.png,3\n1.png,3,1.png,4\n", map[string]uint8{"1.png": 0})
		change(spec)
		if _, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
