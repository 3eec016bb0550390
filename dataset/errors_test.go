package dataset

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"image/color"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset/pack"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/folder"
)

// fault is wrong data, with the expected parts of the error: file, place, value seen and
// values allowed.
type fault struct {
	name  string
	files map[string][]byte
	open  func(at func(name string) string) Spec
	want  []string // parts of the error, PATH(name) for the path of a file
}

// check opens each one, and checks the error and that the cache stays empty.
func check(t *testing.T, faults []fault) {
	t.Helper()
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			dir := writeTree(t, f.files)
			at := func(name string) string { return filepath.Join(dir, filepath.FromSlash(name)) }
			env := Env{CacheDir: t.TempDir()}
			train, _, err := Open(t.Context(), f.open(at), env)
			if err == nil {
				t.Errorf("accepted: %d samples", train.Len())
				return
			}
			for _, want := range f.want {
				if want = strings.ReplaceAll(want, "DIR/", dir+string(filepath.Separator)); !strings.Contains(err.Error(), want) {
					t.Errorf("got %v\nwant %q in it", err, want)
				}
			}
			if len(err.Error()) > 4000 {
				t.Errorf("an error of %d bytes", len(err.Error()))
			}
			left, err := os.ReadDir(filepath.Join(env.CacheDir, "decoded"))
			if err != nil && !errors.Is(err, os.ErrNotExist) || len(left) != 0 {
				t.Errorf("%v is left, %v", left, err)
			}
		})
	}
}

func utf16(s string) []byte {
	b := []byte{0xff, 0xfe}
	for _, r := range s {
		b = append(b, byte(r), byte(r>>8))
	}
	return b
}

func TestErrorsInTablesNameFileAndLine(t *testing.T) {
	csv := func(change func(*CSV)) func(at func(string) string) Spec {
		return func(at func(string) string) Spec {
			s := newCSV()
			s.Path, s.Target = at("a.csv"), "b"
			if change != nil {
				change(s)
			}
			return s
		}
	}
	text := func(name string) func(at func(string) string) Spec {
		return func(at func(string) string) Spec {
			s := newTextCSV()
			s.Path = at(name)
			return s
		}
	}
	one := func(name, s string) map[string][]byte { return map[string][]byte{name: []byte(s)} }
	gz := zipped(t, []byte("text,label\na,x\nb,y\n"))
	flipped := bytes.Clone(gz)
	flipped[len(gz)-5] ^= 1
	check(t, []fault{
		{"ragged", one("a.csv", "a,b\n1,x\n2\n3,y\n4,x,9\n"), csv(nil), []string{"2 of 4 samples cannot be decoded", "DIR/a.csv:3: 1 fields, want 2", "DIR/a.csv:5: 3 fields, want 2"}},
		{"NaN", one("a.csv", "a,b\n1,x\nNaN,y\n2,y\n"), csv(nil), []string{`DIR/a.csv:3: column a: the value is missing`}},
		{"Inf", one("a.csv", "a,b\n1,x\n-Inf,y\n2,y\n"), csv(nil), []string{`DIR/a.csv:3: column a: "-Inf" is out of range for float32`}},
		{"too large", one("a.csv", "a,b\n1,x\n1e999,y\n2,y\n"), csv(nil), []string{`DIR/a.csv:3: column a: "1e999" is out of range for float32`}},
		{"far from the others", map[string][]byte{"a.csv": []byte("a,b\n1e-30,x\n2e-30,y\n"), "t.csv": []byte("a,b\n1e30,x\n")},
			func(at func(string) string) Spec {
				s := csv(nil)(at).(*CSV)
				s.Test = at("t.csv")
				return s
			}, []string{`DIR/t.csv:2: column a: "1e30" is out of range for float32 after normalization (center 1.5000000000000001e-30, scale 5e-31)`}},
		{"no class", one("a.csv", "a,b\n1,x\n2,\n3,y\n"), csv(nil), []string{`DIR/a.csv:3: column b: the value is missing in the target column`}},
		{"a byte of Latin-1", one("a.csv", "a,b\n1,caf\xe9\n2,é\n3,ü\n"), csv(nil), []string{`DIR/a.csv:2: field 2 is not UTF-8: "caf\xe9"`}},
		{"a zero byte", one("a.csv", "a,b\n1,x\n2,y\x00\n3,z\n"), csv(nil), []string{`DIR/a.csv:3: field 2 contains a NUL byte: "y\x00"`}},
		{"an endless quote", one("a.csv", "a,b\n1,x\n\"2,y\n3,x\n4,y\n"), csv(nil), []string{"DIR/a.csv:3: field 1: the opening quote is never closed"}},
		{"a stray quote", one("a.csv", "a,b\n1,x\n\"2\"0,y\n3,x\n4,y\n"), csv(nil), []string{`DIR/a.csv:3: field 1: unexpected "0" after the closing quote`}},
		{"two names", one("a.csv", "a,b,a\n1,x,1\n"), csv(nil), []string{`DIR/a.csv:1: columns 1 and 3 have the same name "a"`}},
		{"a long row", one("a.csv", "a,b\n1,x\n2,\""+strings.Repeat("y\n", maxRow/16)), csv(nil), []string{"DIR/a.csv:3: field 2: the opening quote is never closed"}},
		{"a long line", one("a.tsv", "text\tlabel\na\tx\nb\ty"+strings.Repeat("y", 2*maxRow)), text("a.tsv"), []string{"DIR/a.tsv:3: row has 33554435 bytes, the limit is 16777216"}},
		{"a long value", one("a.csv", "a,b\n1,x\n2"+strings.Repeat("9", 1<<20)+"z,y\n3,x\n"), csv(func(c *CSV) { c.Numeric = []string{"a"} }), []string{"DIR/a.csv:3: column a: ", "… (1048578 bytes)\" is not a number"}},
		{"other columns", map[string][]byte{"a.csv": []byte("a,b\n1,x\n2,y\n"), "t.csv": []byte("b,c\nx,1\n")},
			func(at func(string) string) Spec {
				s := csv(nil)(at).(*CSV)
				s.Test = at("t.csv")
				return s
			}, []string{"t.csv:1: the columns are b, c, but "}},
		{"gz cut off", map[string][]byte{"a.csv.gz": gz[:len(gz)-9]}, text("a.csv.gz"), []string{"DIR/a.csv.gz: offset", "(decompressed): the file is truncated"}},
		{"gz checksum", map[string][]byte{"a.csv.gz": flipped}, text("a.csv.gz"), []string{"DIR/a.csv.gz: offset 19 (decompressed): gzip: invalid checksum"}},
		{"no file", nil, text("none.csv"), []string{"none.csv: no such file or directory"}},
		{"a directory", map[string][]byte{"d/x": nil}, text("d"), []string{"d: no tables found"}},
		{"a label that is none", one("a.csv", "text,label\na,x\nb,y\nc,z\n"), func(at func(string) string) Spec {
			s := text("a.csv")(at).(*TextCSV)
			s.Classes = []string{"x", "y"}
			return s
		}, []string{`DIR/a.csv:4: column label: unknown class "z" (expected one of x, y)`}},
	})
}

func TestUnusualTablesAreRead(t *testing.T) {
	for name, file := range map[string]string{
		"plain":               "a,b\n1,x\n2,y\n",
		"mark of UTF-8":       "\ufeffa,b\n1,x\n2,y\n",
		"mark and quotes":     "\ufeff\"a\",\"b\"\n\"1\",x\n2,\"y\"\n",
		"CRLF":                "a,b\r\n1,x\r\n2,y\r\n",
		"no last line end":    "a,b\n1,x\n2,y",
		"spaces":              " a , b \n 1,x \n2 , y\n",
		"empty lines":         "\n\na,b\n\n1,x\n\n\n2,y\n\n",
		"not even numbers":    "a,b\n1e0,x\n+2,y\n",
		"smaller than others": "a,b\n1,x\n2,y\n",
	} {
		at := tableFiles(t, map[string]string{"a.csv": file, "a.tsv": strings.ReplaceAll(file, ",", "\t")})
		for _, ext := range []string{"csv", "tsv"} {
			if ext == "tsv" && strings.Contains(file, `"`) {
				continue // nothing quotes there
			}
			spec := newCSV()
			spec.Path, spec.Target, spec.Normalize, spec.KeepOrder = at("a."+ext), "b", "none", true
			d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
			if a, b := read(t, d, 0), read(t, d, 1); d.Len() != 2 || a.X[0] != 1 || b.X[0] != 2 || a.Y[0] != 0 || b.Y[0] != 1 {
				t.Errorf("%s, %s: %v and %v of %d", name, ext, a, b, d.Len())
			}
		}
	}
	at := tableFiles(t, map[string]string{"a.csv": "\ufeff1,x\n2,y\n"})
	spec := newCSV()
	spec.Path, spec.Target, spec.Header, spec.Normalize, spec.KeepOrder = at("a.csv"), "2", false, "none", true
	if d, _ := opened(t, spec, Env{CacheDir: t.TempDir()}); read(t, d, 0).X[0] != 1 {
		t.Errorf("without a header, the first field is %v", read(t, d, 0).X)
	}
	// Squares of such numbers are 0 in 64 bits.
	at = tableFiles(t, map[string]string{"a.csv": "a,b\n1e-200,x\n3e-200,y\n"})
	spec = newCSV()
	spec.Path, spec.Target = at("a.csv"), "b"
	if d, _ := opened(t, spec, Env{CacheDir: t.TempDir()}); read(t, d, 0).X[0] != 0 {
		t.Errorf("tiny numbers are %v", read(t, d, 0).X)
	}
}

func TestErrorsInFoldersNameTheFile(t *testing.T) {
	red, blue := plain(t, 2, 2, color.White), plain(t, 2, 2, color.Black)
	good := map[string][]byte{"a/1.png": red, "b/1.png": blue}
	with := func(more map[string][]byte) map[string][]byte {
		all := map[string][]byte{}
		for _, files := range []map[string][]byte{good, more} {
			for name, b := range files {
				all[name] = b
			}
		}
		return all
	}
	images := func(at func(string) string) Spec { return smallImages(at("")) }
	inArchive := func(at func(string) string) Spec { return smallImages(at("x")) }
	texts := func(at func(string) string) Spec {
		s := newTextFolder()
		s.Path = at("")
		return &s
	}
	skipAll := func(at func(string) string) Spec {
		s := smallImages(at(""))
		s.OnBroken = "skip"
		return s
	}
	tar := asTar(t, good)
	z := zipped(t, tar)
	check(t, []fault{
		{"corrupt image", with(map[string][]byte{"b/2.png": append(bytes.Clone(blue[:40]), 1, 2, 3)}), images, []string{"1 of 3 samples cannot be decoded", "DIR/b/2.png: before offset 43 of 43: "}},
		{"all corrupt, skipped", map[string][]byte{"a/1.png": red[:20], "b/1.png": nil}, skipAll, []string{"2 of 2 samples cannot be decoded (no samples remain)", "DIR/b/1.png: the file is empty"}},
		{"empty class", map[string][]byte{"a/1.png": red, "b/1.txt": nil}, images, []string{"class folder b is empty, or has only files with other extensions"}},
		{"a class of the test set alone", map[string][]byte{"train/a/1.png": red, "train/b/1.png": red, "test/a/1.png": red, "test/b/1.png": red, "test/c/1.png": red}, images, []string{"test/c is not a class of train/ (expected one of a, b)"}},
		{"tar between two members", map[string][]byte{"x": tar[:1024]}, inArchive, []string{"DIR/x: offset 1024: the file is truncated: the tar end-of-archive marker is missing"}},
		{"tar within a member", map[string][]byte{"x": tar[:540]}, inArchive, []string{`DIR/x: offset 512: member "a/1.png" has`, "but only 28 remain"}},
		{"tar.gz cut off", map[string][]byte{"x": z[:len(z)/2]}, inArchive, []string{"DIR/x: offset ", "(decompressed): the file is truncated"}},
		{"tar.gz checksum", map[string][]byte{"x": flip(bytes.Clone(z), len(z)-6)}, inArchive, []string{"DIR/x: offset 3072 (decompressed): gzip: invalid checksum"}},
		{"no archive", map[string][]byte{"x": []byte("<html>sign in")}, inArchive, []string{"DIR/x: offset 0: not a tar, tar.gz or zip file: it starts with 3c 68 74 6d"}},
		{"leads out", map[string][]byte{"x": asTar(t, map[string][]byte{"../a/1.png": red})}, inArchive, []string{`DIR/x: offset 512: member "../a/1.png" is outside the archive`}},
		{"absolute", map[string][]byte{"x": asTar(t, map[string][]byte{"/a/1.png": red})}, inArchive, []string{`DIR/x: offset 512: member "/a/1.png" is outside the archive`}},
		{"a corrupt character", map[string][]byte{"a/1.txt": []byte("ok"), "b/1.txt": []byte("é caf\xe9 é")}, texts, []string{"DIR/b/1.txt: offset 6: byte 0xe9 is not UTF-8"}},
		{"zero byte", map[string][]byte{"a/1.txt": []byte("ok"), "b/1.txt": []byte("ab\x00c")}, texts, []string{"DIR/b/1.txt: ", "not a text file"}},
		{"a huge text", map[string][]byte{"a/1.txt": []byte("ok"), "b/1.txt": bytes.Repeat([]byte("a "), int(folder.Texts.MaxBytes))}, texts, []string{"DIR/b/1.txt: size is 33554432 bytes, the limit is 16777216"}},
	})
}

func TestLinksThatAreNotFollowedAreErrors(t *testing.T) {
	dir := writeTree(t, map[string][]byte{"set/a/1.png": plain(t, 2, 2, color.White), "set/b/1.png": plain(t, 2, 2, color.Black), "else/1.png": plain(t, 2, 2, color.White)})
	for _, l := range [][2]string{{"else", "set/c"}, {"else/1.png", "set/a/2.png"}, {"nowhere", "set/a/.#lock"}} {
		if err := os.Symlink(filepath.Join(dir, l[0]), filepath.Join(dir, l[1])); err != nil {
			t.Skip("no links here: ", err)
		}
	}
	spec := smallImages(filepath.Join(dir, "set"))
	if _, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "set: c is a link, which is not followed") {
		t.Errorf("a link to a folder: %v", err)
	}
	if err := os.Remove(filepath.Join(dir, "set/c")); err != nil {
		t.Fatal(err)
	}
	if d, _ := opened(t, spec, Env{CacheDir: t.TempDir()}); d.Len() != 3 {
		t.Errorf("%d samples, want 3: one by a link to a file", d.Len())
	}
	if err := os.Symlink(filepath.Join(dir, "nowhere"), filepath.Join(dir, "set/a/3.png")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "3.png: no such file or directory") {
		t.Errorf("a link to nowhere: %v", err)
	}
}

// zipOf makes a zip of stored files, each with what change makes of its header.
func zipOf(t testing.TB, files map[string][]byte, change func(*zip.FileHeader)) []byte {
	t.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for name, content := range files {
		h := &zip.FileHeader{Name: name, Method: zip.Deflate}
		change(h)
		f, err := w.CreateHeader(h)
		if err == nil {
			_, err = f.Write(content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestErrorsInArraysNameFileAndOffset(t *testing.T) {
	npy := func(version byte, header string, data ...byte) []byte {
		b := append([]byte("\x93NUMPY"), version, 0)
		if version == 1 {
			b = binary.LittleEndian.AppendUint16(b, uint16(len(header)))
		} else {
			b = binary.LittleEndian.AppendUint32(b, uint32(len(header)))
		}
		return append(append(b, header...), data...)
	}
	head := func(descr, order, shape string) string {
		return "{'descr': " + descr + ", 'fortran_order': " + order + ", 'shape': " + shape + ", }\n"
	}
	y := npy(1, head("'|u1'", "False", "(2,)"), 0, 1)
	spec := func(at func(string) string) Spec {
		return &NPZ{Path: at("a.npz"), X: "x", Y: "y", Classes: 2, Scale: 1}
	}
	set := func(x []byte) map[string][]byte {
		return map[string][]byte{"a.npz": zipOf(t, map[string][]byte{"x.npy": x, "y.npy": y}, func(*zip.FileHeader) {})}
	}
	labels := func(y []byte) map[string][]byte {
		x := npy(1, head("'|u1'", "False", "(2, 1)"), 0, 1)
		return map[string][]byte{"a.npz": zipOf(t, map[string][]byte{"x.npy": x, "y.npy": y}, func(*zip.FileHeader) {})}
	}
	good := set(npy(1, head("'|u1'", "False", "(2, 1)"), 7, 9))["a.npz"]
	at := bytes.Index(good, []byte("x.npy")) + len("x.npy")
	check(t, []fault{
		{"objects", set(npy(1, head("'|O'", "False", "(2, 1)"))), spec, []string{"DIR/a.npz: x: offset", "the array holds strings or objects, expected numbers"}},
		{"records", set(npy(1, head("[('a', '<f4')]", "False", "(2, 1)"))), spec, []string{"expected a plain dtype"}},
		{"complex", set(npy(1, head("'<c8'", "False", "(2, 1)"))), spec, []string{"is not supported, expected bool"}},
		{"Fortran", set(npy(3, head("'<f4'", "True", "(2, 2)"))), spec, []string{"DIR/a.npz: x: offset", "the file is truncated"}},
		{"version 4", set(npy(4, head("'<f4'", "False", "(2, 2)"))), spec, []string{"DIR/a.npz: x: offset 8: the file starts with", "a version from 1 to 3"}},
		{"no shape", set(npy(2, "{'descr': '<f4', 'fortran_order': False}")), spec, []string{"'fortran_order' and 'shape'"}},
		{"no axis", set(npy(2, head("'<f4'", "False", "()"))), spec, []string{"invalid shape []: expected one or more dimensions"}},
		{"zero samples", set(npy(2, head("'<f4'", "False", "(0, 1)"))), spec, []string{"invalid shape [0 1]: expected one or more dimensions, each at least 1"}},
		{"overflow", set(npy(2, head("'<f4'", "False", "(2, 4294967296, 4294967296)"))), spec, []string{"a sample has more than 268435456 bytes"}},
		{"larger than an int", set(npy(2, head("'<f4'", "False", "(99999999999999999999, 1)"))), spec, []string{"invalid shape"}},
		{"many axes", set(npy(2, head("'<f4'", "False", "("+strings.Repeat("1,", 99)+")"))), spec, []string{"the array has 99 dimensions, want at most 32"}},
		{"a huge header", set(append([]byte("\x93NUMPY\x02\x00\xff\xff\xff\xff"), 'x')), spec, []string{"DIR/a.npz: x: offset 12: the header is too large: 4294967295 bytes, want at most 65536"}},
		{"a long header", set(npy(2, strings.Repeat(" ", 60_000))), spec, []string{"DIR/a.npz: x: offset 60012: the header is"}},
		{"cut off", set(npy(1, head("'<f4'", "False", "(2, 1)"), 1, 2, 3, 4, 5)), spec, []string{"DIR/a.npz: x: offset", "the file is truncated"}},
		{"trailing", set(npy(1, head("'|u1'", "False", "(2, 1)"), 1, 2, 3)), spec, []string{"trailing bytes after the last sample"}},
		{"infinite", set(npy(1, head("'>f4'", "False", "(2, 1)"), 0x7f, 0x80, 0, 0, 0, 0, 0, 0)), spec, []string{"DIR/a.npz: x: sample 0: value 0 is +Inf"}},
		{"labels out of range", labels(npy(1, head("'|u1'", "False", "(2,)"), 0, 2)), spec, []string{"DIR/a.npz: y: sample 1: class id is 2, want an integer from 0 to 1"}},
		{"labels that are too few", labels(npy(1, head("'|u1'", "False", "(1,)"), 0)), spec, []string{"DIR/a.npz: y: 1 samples, but", "x has 2"}},
		{"half a label", labels(npy(1, head("'<f4'", "False", "(2,)"), 0, 0, 0, 0x3f, 0, 0, 0, 0)), spec, []string{"DIR/a.npz: y: sample 0: class id is 0.5"}},
		{"no zip", map[string][]byte{"a.npz": []byte("PK\x03\x04 and then nothing")}, spec, []string{"DIR/a.npz: zip: not a valid zip file"}},
		{"zip cut off", map[string][]byte{"a.npz": good[:len(good)-30]}, spec, []string{"DIR/a.npz: zip: not a valid zip file"}},
		{"zip member", map[string][]byte{"a.npz": flip(flip(bytes.Clone(good), at+12), at+13)}, spec, []string{"DIR/a.npz: x: offset "}},
	})
}

// Numbers in a header cost no memory that the file does not back.
func TestFalseSizesAllocateNoMemory(t *testing.T) {
	lying := []byte("\x93NUMPY\x01\x00\x3e\x00{'descr': '|u1', 'fortran_order': False, 'shape': (2,268435455)}")
	lying[8] = byte(len(lying) - 10)
	png := plain(t, 2, 2, color.White)
	binary.BigEndian.PutUint32(png[16:], 8000)
	binary.BigEndian.PutUint32(png[20:], 8000)
	binary.BigEndian.PutUint32(png[29:], crc32.ChecksumIEEE(png[12:29]))
	png = append(png, make([]byte, 20_000)...) // enough for so many gray pixels
	dir := writeTree(t, map[string][]byte{
		"npz/x.npy": lying, "npz/y.npy": lying,
		"images/a/1.png": png, "images/b/1.png": png,
		"idx":              idx([]int{1 << 31}, nil),
		"set/dataset.json": []byte(`{"version":1,"kind":"npz","spec":{},"train":{"index":"` + strings.Repeat("0", 64) + `"}}`),
		"set/train/ids":    nil,
		"set/train/index.json": []byte(`{"version":1,"record":1073741824,"records":1,"records_per_block":1,"records_per_shard":1,"first_id":0,` +
			`"blocks":["` + strings.Repeat("0", 64) + `"],"meta":{}}`),
		"zeros.csv.gz": zipped(t, append([]byte("a,b\n1,x\n2,\""), make([]byte, 2*maxRow)...)),
	})
	table := newCSV()
	table.Path, table.Target = filepath.Join(dir, "zeros.csv.gz"), "b"
	for name, c := range map[string]struct {
		spec  Spec
		limit uint64
	}{
		"array":  {&NPZ{Path: filepath.Join(dir, "npz"), X: "x", Y: "y", Scale: 1}, 8 << 20},
		"images": {smallImages(filepath.Join(dir, "images")), 8 << 20},
		"idx":    {&Files{TrainImages: filepath.Join(dir, "idx"), TrainLabels: filepath.Join(dir, "idx"), Classes: 2}, 8 << 20},
		"pack":   {&Packed{Path: filepath.Join(dir, "set")}, 8 << 20},
		"table":  {table, 12 * maxRow}, // a row of so many bytes is read, in buffers that grow
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, err := Open(t.Context(), c.spec, Env{CacheDir: t.TempDir()})
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; err == nil || used > c.limit {
			t.Errorf("%s: %d bytes allocated, want at most %d; %v", name, used, c.limit, err)
		}
	}
}

func TestOfManyBrokenRowsTheFirstAreListed(t *testing.T) {
	at := tableFiles(t, map[string]string{"a.csv": "a,b\n1,x\n2,y\n" + strings.Repeat("3\n", diag.MaxListed+5)})
	spec := newCSV()
	spec.Path, spec.Target = at("a.csv"), "b"
	_, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
	if want := fmt.Sprintf("%d of %d samples cannot be decoded", diag.MaxListed+5, diag.MaxListed+7); err == nil || !strings.Contains(err.Error(), want) || !strings.HasSuffix(err.Error(), fmt.Sprintf("and %d more", diag.MaxListed-5)) {
		t.Errorf("got %v, want %s", err, want)
	}
	spec.OnBroken = "skip"
	d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	if left := Skipped(d); d.Len() != 2 || len(left) != diag.MaxListed+1 || left[diag.MaxListed] != "and 5 more" {
		t.Errorf("%d samples; %d lines, the last %q", d.Len(), len(left), left[len(left)-1])
	}
}

func TestFilesOfAKilledDecoderAreRemoved(t *testing.T) {
	spec := smallImages(writeTree(t, photos(t)))
	cache := writeTree(t, map[string][]byte{
		"decoded/.image_folder-1.7.part/train/00000.shard": nil,
		"decoded/.image_folder-2.7.part/train/00000.shard": nil,
		"decoded/.image_folder-3.7.part/train/00000.shard": nil,
		"decoded/.image_folder-4.7.part/train/00000.shard": nil, // killed a moment ago
		"decoded/.image_folder-4.7.part.lock":              nil,
	})
	past := time.Now().Add(-48 * time.Hour)
	age := func(names ...string) {
		for _, name := range names {
			if err := os.Chtimes(filepath.Join(cache, "decoded", name), past, past); err != nil {
				t.Fatal(err)
			}
		}
	}
	age(".image_folder-1.7.part/train/00000.shard", ".image_folder-1.7.part/train", ".image_folder-1.7.part")
	age(".image_folder-2.7.part/train", ".image_folder-2.7.part") // one that still writes
	opened(t, spec, Env{CacheDir: cache})
	left, err := filepath.Glob(filepath.Join(cache, "decoded", ".*.part"))
	if err != nil || len(left) != 2 || strings.Contains(left[0], "-1.7") {
		t.Errorf("%q is left, %v", left, err)
	}
}

// A pack whose checksums fit may still hold what no reader writes.
func TestPackedDataAreCheckedAgainstTheirDescription(t *testing.T) {
	words := &Preprocess{Text: &text.Tokenizer{Options: text.Default(), Words: []string{"a", "b"}}}
	words.Text.MaxLen = 2
	value := func(v ...float32) (b []byte) {
		for _, f := range v {
			b = binary.LittleEndian.AppendUint32(b, math.Float32bits(f))
		}
		return b
	}
	ids := func(v ...int32) (b []byte) {
		for _, id := range v {
			b = binary.LittleEndian.AppendUint32(b, uint32(id))
		}
		return b
	}
	nan := float32(math.NaN())
	for name, c := range map[string]struct {
		meta packMeta
		y, x []byte
		want string
	}{
		"a class too high": {packMeta{inFloats, Info{Input: []int{1}, Target: 1, Classes: 2}}, value(2), value(0), "record 0: class id is 2, want an integer from 0 to 1"},
		"half a class":     {packMeta{inBytes, Info{Input: []int{1}, Target: 1, Classes: 2}}, value(0.5), []byte{1}, "record 0: class id is 0.5"},
		"no target":        {packMeta{inFloats, Info{Input: []int{1}, Target: 1}}, value(nan), value(0), "record 0: target 0 is NaN, want a finite number"},
		"no input":         {packMeta{inFloats, Info{Input: []int{2}, Target: 1}}, value(1), value(0, nan), "record 0: input 1 is NaN, want a finite number"},
		"a word too high":  {packMeta{inTokens, Info{Input: []int{2}, Target: 1, Classes: 2, Preprocess: words}}, value(1), ids(1, 3), "record 0: input 1 is 3, want a token id from 0 to 2"},
		"a negative word":  {packMeta{inTokens, Info{Input: []int{2}, Target: 1, Classes: 2}}, value(1), ids(-1, 3), "record 0: input 0 is -1, want a token id from 0 to"},
	} {
		dir := t.TempDir()
		p, err := createPart(dir, recordMeta{packMeta: c.meta})
		if err != nil {
			t.Fatal(err)
		}
		sum, err := func() (pack.Sum, error) {
			if err := p.w.Add(0, append(c.y, c.x...)); err != nil {
				return pack.Sum{}, err
			}
			return p.finish()
		}()
		if err != nil {
			t.Fatal(err)
		}
		r, err := pack.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		d, err := checkPart(r, dir, manifestPart{Index: sum})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = d.Read(0, make([]float32, d.Info().InputLen()), make([]float32, 1)); err == nil || !strings.HasPrefix(err.Error(), dir+": "+c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}
	// Preprocessed input must have the length of the samples.
	words.Text.MaxLen = 3
	dir := t.TempDir()
	p, err := createPart(dir, recordMeta{packMeta: packMeta{inTokens, Info{Input: []int{2}, Target: 1, Preprocess: words}}})
	if err == nil {
		err = p.w.Add(0, append(value(1), ids(0, 0)...))
	}
	if err != nil {
		t.Fatal(err)
	}
	sum, err := p.finish()
	if err != nil {
		t.Fatal(err)
	}
	r, err := pack.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := checkPart(r, dir, manifestPart{Index: sum}); err == nil || !strings.Contains(err.Error(), "preprocessing produces 3 values, but samples of shape [2] have 2") {
		t.Errorf("another length: %v", err)
	}
}

// Only corrupt data are decoded again.
func TestDecodedDataWithoutPermissionAreKept(t *testing.T) {
	spec := smallImages(writeTree(t, photos(t)))
	env := Env{CacheDir: t.TempDir()}
	opened(t, spec, env)
	made, err := filepath.Glob(filepath.Join(env.CacheDir, "decoded", "image_folder-*"))
	if err != nil || len(made) != 1 {
		t.Fatal(made, err)
	}
	at := filepath.Join(made[0], manifestName)
	if err := errors.Join(os.Remove(at), os.Mkdir(at, 0o755)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Open(t.Context(), spec, env); err == nil || !strings.Contains(err.Error(), manifestName) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(filepath.Join(made[0], "train", "00000.shard")); err != nil {
		t.Error(err)
	}
}

// A large file that is no dataset is rejected before it is read, which here would fail.
func TestOtherFilesAreRejectedUnread(t *testing.T) {
	path := filepath.Join(t.TempDir(), "zeros")
	if err := os.WriteFile(path, make([]byte, 1<<20), 0o644); err != nil {
		t.Fatal(err)
	}
	table, images := newCSV(), newImageFolder(8, 8)
	table.Path, table.Target, images.Path = path, "y", path
	ended, end := context.WithCancel(t.Context())
	end()
	for _, c := range []struct {
		spec Spec
		want string
	}{{table, "not a text file"}, {&images, "not a tar"}, {&NPZ{Path: path, X: "x", Y: "y", Scale: 1}, "not a valid zip file"}} {
		if _, _, err := c.spec.(opener).open(ended, Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.spec.Kind(), err, c.want)
		}
	}
}
