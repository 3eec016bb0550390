package dataset

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// fuzzed opens a spec for the files by the rules of some numerics versions. If the files are accepted, each sample must be
// what Info says.
func fuzzed(t *testing.T, spec Spec, files map[string][]byte, versions ...int) {
	t.Helper()
	env := Env{Dir: writeTree(t, files), CacheDir: t.TempDir()}
	for _, env.Numerics = range versions {
		train, test, err := Open(t.Context(), spec, env)
		if err != nil && strings.Contains(err.Error(), env.CacheDir) {
			t.Fatalf("accepted files cannot be packed or opened: %v", err)
		}
		for _, d := range []Dataset{train, test} {
			if d != nil {
				readAll(t, d)
			}
		}
		must(t, Close(train, test))
	}
}

// FuzzCSV checks that any accepted table is a dataset.
func FuzzCSV(f *testing.F) {
	f.Add([]byte("a,b\n1,x\n2,y\n"), uint8(0))
	f.Add([]byte("\ufeffa,b\r\n\"1\",x\r\nNaN,y\r\n,x\n"), uint8(1))
	f.Add([]byte("1,2\n3,4\n5,6\n1e-200,1e38\n"), uint8(6))
	f.Add([]byte("a\tb\nu\tx\nv\ty\n\n\rw\tx\n"), uint8(8))
	fuzz.Run(f, func(t *testing.T, b []byte, how uint8) {
		spec := newCSV()
		spec.Path = "x"
		spec.Target, spec.Delimiter = "b", "comma"
		if how&1 != 0 {
			spec.OnBroken = "skip"
		}
		if how&2 != 0 {
			spec.Header, spec.Target = false, "2"
		}
		if how&4 != 0 {
			spec.TargetType, spec.Normalize = "number", "minmax"
		}
		if how&8 != 0 {
			spec.Delimiter = "tab"
		}
		if how&16 != 0 {
			spec.TestSplit, spec.Shuffle = 0.4, 3
		}
		fuzzed(t, spec, map[string][]byte{"x": b}, numerics.V2, numerics.Newest)
	})
}

// FuzzTextCSV is as FuzzCSV, for text_csv.
func FuzzTextCSV(f *testing.F) {
	f.Add([]byte(spamCSV), uint8(0))
	f.Add([]byte("text,label\n\"a\r\nb\",x\nİ Σ,y\n\x00,x\n"), uint8(1))
	f.Add([]byte("a b c\tx\nd\ty\n"), uint8(2))
	fuzz.Run(f, func(t *testing.T, b []byte, how uint8) {
		spec := newTextCSV()
		spec.Path = "x"
		spec.Delimiter, spec.MaxLen = "comma", int(how>>4)
		if how&1 != 0 {
			spec.OnBroken = "skip"
		}
		if how&2 != 0 {
			spec.Header, spec.Text, spec.Label, spec.Delimiter = false, "1", "2", "tab"
		}
		if how&4 != 0 {
			spec.NumWords, spec.OOV = 3, "?"
		}
		fuzzed(t, spec, map[string][]byte{"x": b}, numerics.V2, numerics.Newest)
	})
}

// FuzzTextFolder puts any bytes into texts.
func FuzzTextFolder(f *testing.F) {
	f.Add([]byte("A good film"), []byte("bad"), uint8(0))
	f.Add([]byte("\ufeffone\r\ntwo"), []byte("caf\xe9"), uint8(1))
	f.Add([]byte("\xff\xfew\x00o\x00"), []byte("a\x00b"), uint8(1))
	fuzz.Run(f, func(t *testing.T, a, b []byte, how uint8) {
		spec := newTextFolder()
		spec.Path, spec.MaxLen = ".", int(how>>4)
		if how&1 != 0 {
			spec.OnBroken = "skip"
		}
		fuzzed(t, &spec, map[string][]byte{"x/1.txt": a, "y/1.txt": b, "y/2.txt": []byte("sound")}, numerics.Newest)
	})
}

// FuzzImageFolder puts any bytes into an image, beside sound ones.
func FuzzImageFolder(f *testing.F) {
	red := asPNG(f, 3, 2, "ff0000")
	f.Add(red, uint8(0))
	f.Add(red[:40], uint8(1))
	f.Add([]byte("\xff\xd8\xff\xe0"), uint8(3))
	fuzz.Large.Run(f, func(t *testing.T, file []byte, how uint8) {
		spec := smallImages(".")
		if how&1 != 0 {
			spec.OnBroken = "skip"
		}
		if how&2 != 0 {
			spec.Color, spec.Filter = "gray", "bicubic"
		}
		fuzzed(t, spec, map[string][]byte{"a/1.png": file, "a/2.png": red, "b/1.png": red}, numerics.Newest)
	})
}

// FuzzFolderArchive takes any bytes for an archive of a folder.
func FuzzFolderArchive(f *testing.F) {
	whole := asTar(f, reviews())
	f.Add(whole)
	f.Add(whole[:1024])
	f.Add(zipped(f, whole))
	f.Add(asZip(f, reviews()))
	fuzz.Run(f, func(t *testing.T, b []byte) {
		spec := newTextFolder()
		spec.Path, spec.OnBroken = "x", "skip"
		fuzzed(t, &spec, map[string][]byte{"x": b}, numerics.Newest)
	})
}

// FuzzNPZ takes any bytes for an .npz: zip, header and numbers.
func FuzzNPZ(f *testing.F) {
	golden, err := os.ReadFile(filepath.Join("testdata", "golden.npz"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(golden, uint8(0))
	tiny := asZip(f, map[string][]byte{"u1.npy": append(npyHead("|u1", "2,1"), 7, 9), "y.npy": append(npyHead("|u1", "2,"), 0, 1)})
	f.Add(tiny, uint8(1))
	f.Add(tiny[:len(tiny)-9], uint8(0))
	fuzz.Run(f, func(t *testing.T, b []byte, how uint8) {
		spec := &NPZ{Path: "x", X: "u1", Y: "y", Classes: 2 * int(how&1), Scale: 1}
		if how&2 != 0 {
			spec.Scale = 255
		}
		if how&4 != 0 {
			spec.XTest, spec.YTest = "u1", "y"
		}
		fuzzed(t, spec, map[string][]byte{"x": b}, numerics.Newest)
	})
}

// FuzzSet puts any bytes in the place of the file that names the packs, and of the
// meta of one.
func FuzzSet(f *testing.F) {
	spec := newTextFolder()
	spec.Path = writeTree(f, map[string][]byte{"x/1.txt": []byte("a b"), "y/1.txt": []byte("c")})
	dir := filepath.Join(f.TempDir(), "set")
	if err := Pack(f.Context(), &spec, Env{CacheDir: f.TempDir()}, dir); err != nil {
		f.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, manifestName))
	if err != nil {
		f.Fatal(err)
	}
	index, err := os.ReadFile(filepath.Join(dir, "train", "index.json"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text, index)
	f.Add([]byte(`{"version":1}`), bytes.ReplaceAll(index, []byte(`"maxlen":2`), []byte(`"maxlen":3`)))
	f.Add(text, bytes.ReplaceAll(index, []byte(`"int32"`), []byte(`"float32"`)))
	fuzz.Run(f, func(t *testing.T, text, index []byte) {
		here := filepath.Join(t.TempDir(), "set")
		if err := os.CopyFS(here, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		// The digest that names the index is made to fit, or all would end there.
		if s, err := decodeManifest(text); err == nil {
			s.Train.Index = sha256.Sum256(index)
			if text, err = json.Marshal(s); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(os.WriteFile(filepath.Join(here, manifestName), text, 0o644), os.WriteFile(filepath.Join(here, "train", "index.json"), index, 0o644)); err != nil {
			t.Fatal(err)
		}
		train, test, err := openSet(here)
		if err != nil {
			return
		}
		for _, d := range []*packed{packedBelow(train), packedBelow(test)} {
			if d == nil {
				continue
			}
			defer d.Close()
			x, y := make([]float32, d.Info().InputLen()), make([]float32, d.Info().Target)
			for i := range d.Len() {
				if _, err := d.Read(i, x, y); err == nil && d.Info().Preprocess != nil && d.Info().Preprocess.Text != nil {
					PreprocessingOf(d.Info()).Words(x)
				}
			}
		}
	})
}
