package dataset

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/pack"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// photos are the files of 12 images, red ones and blue ones, brighter by number.
func photos(t testing.TB) map[string][]byte {
	t.Helper()
	files := map[string][]byte{"README": []byte("no image"), "red/Thumbs.db": []byte("no image either")}
	for i := range 6 {
		v := fmt.Sprintf("%02x", 40*(i+1))
		files[fmt.Sprintf("red/%d.png", i)] = asPNG(t, 5+i, 4, v+"0000")
		files[fmt.Sprintf("blue/deep/%d.PNG", i)] = asPNG(t, 3, 9+i, "0000"+v)
	}
	return files
}

func smallImages(path string) *ImageFolder {
	f := newImageFolder(2, 3)
	f.Path = path
	return &f
}

// reviews are texts for words that differ in how frequent they are.
func reviews() map[string][]byte {
	return map[string][]byte{
		"imdb/imdb.vocab":        []byte("not looked at"),
		"imdb/train/neg/0_1.txt": []byte("Bad, bad, BAD film."),
		"imdb/train/neg/1_2.txt": []byte("a bad film"),
		"imdb/train/pos/0_9.txt": []byte("A good film!"),
		"imdb/train/pos/1_8.txt": []byte("good\r\nfun"),
		"imdb/train/unsup/0.txt": []byte("nobody knows nobody knows nobody knows"),
		"imdb/test/neg/0_3.txt":  []byte("bad acting"),
		"imdb/test/pos/0_7.txt":  []byte("so good"),
	}
}

func TestACorruptCacheIsDecodedAgain(t *testing.T) {
	spec := smallImages(writeTree(t, photos(t)))
	env := Env{CacheDir: t.TempDir()}
	d, _ := opened(t, spec, env)
	made, err := filepath.Glob(filepath.Join(env.CacheDir, "decoded", "image_folder-*"))
	if err != nil || len(made) != 1 {
		t.Fatal(made, err)
	}
	for _, file := range []string{"dataset.json", "train/index.json", "train/00000.shard"} {
		if err := os.Truncate(filepath.Join(made[0], file), 50); err != nil {
			t.Fatal(err)
		}
		again, _ := opened(t, spec, env)
		if again.Fingerprint() != d.Fingerprint() {
			t.Errorf("%s: another fingerprint", file)
		}
	}
}

// kinds are datasets of every encoding.
func everyEncoding(t *testing.T) map[string]Dataset {
	images, _ := opened(t, smallImages(writeTree(t, photos(t))), Env{CacheDir: t.TempDir()})
	spec := newIMDb()
	spec.Path = writeTree(t, reviews())
	words, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	chats, _ := opened(t, chatsOf(t, chatLines(21), 64), Env{CacheDir: t.TempDir()})
	return map[string]Dataset{"images": images, "chats": chats, "words": words, "floats": letters(t), "idx": tinyImages()}
}

// given is a spec of data that are there.
type given struct{ d Dataset }

func (given) Kind() string { return "given" }

func (given) Validate() error { return nil }

func (g given) descriptor() descriptor { return descriptor{open: g.open} }

// open returns a copy of a packed dataset, since the caller closes it.
func (g given) open(context.Context, Env) (train, test Dataset, err error) {
	p, ok := g.d.(*packed)
	if !ok {
		return g.d, g.d, nil
	}
	again, err := openPart(p.at, manifestPart{p.r.Sum(), p.digest, p.counts})
	if err != nil {
		return nil, nil, err
	}
	again.manifest = p.manifest
	return again, again, nil
}

func TestAPackedDatasetIsTheSameDataset(t *testing.T) {
	for name, d := range everyEncoding(t) {
		dir := filepath.Join(t.TempDir(), "out")
		if err := Pack(t.Context(), given{d}, Env{}, dir); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		s := httptest.NewServer(http.FileServer(http.Dir(dir)))
		defer s.Close()
		defer http.DefaultClient.CloseIdleConnections()
		cache := t.TempDir()
		for _, path := range []string{dir, s.URL} {
			train, test := opened(t, &Packed{Path: path}, Env{CacheDir: cache})
			for _, got := range []Dataset{train, test} {
				if got.Fingerprint() != d.Fingerprint() {
					t.Errorf("%s from %s: another fingerprint", name, path)
				}
				if diff := cmp.Diff(readAll(t, d), readAll(t, got)); diff != "" {
					t.Errorf("%s from %s: %s", name, path, diff)
				}
				if diff := cmp.Diff(d.Info().ClassNames, got.Info().ClassNames); diff != "" {
					t.Error(diff)
				}
			}
			if n, err := Verify(t.Context(), path, Env{CacheDir: cache}); err != nil || n != 2*d.Len() {
				t.Errorf("%s from %s: %d samples verified, %v", name, path, n, err)
			}
		}
		if err := Pack(t.Context(), given{d}, Env{}, dir); err == nil || !strings.Contains(err.Error(), "already exists") {
			t.Errorf("over an existing directory: %v", err)
		}
	}
}

// spoiler creates the directory to pack into while its samples are packed.
type spoiler struct {
	Dataset
	dir string
}

func (s spoiler) Len() int {
	if err := os.MkdirAll(filepath.Join(s.dir, "theirs"), 0o755); err != nil {
		panic(err)
	}
	return s.Dataset.Len()
}

func TestPackReportsEveryError(t *testing.T) {
	d := letters(t)
	for _, end := range []string{"", "/", "/."} {
		dir := filepath.Join(t.TempDir(), "out")
		if err := Pack(t.Context(), given{d}, Env{}, dir+end); err != nil {
			t.Errorf("into out%s: %v", end, err)
		}
		if n, err := Verify(t.Context(), dir, Env{}); err != nil || n != 2*d.Len() {
			t.Errorf("into out%s: %d samples verified, %v", end, n, err)
		}
	}
	dir := filepath.Join(t.TempDir(), "out")
	if err := Pack(t.Context(), given{spoiler{d, dir}}, Env{}, dir); !errors.Is(err, fs.ErrExist) {
		t.Errorf("another process created the directory meanwhile: %v, want an error", err)
	}
	left, err := os.ReadDir(filepath.Dir(dir))
	if err != nil || len(left) != 1 {
		t.Errorf("%v, %v is left, want the directory of the other process alone", left, err)
	}
}

func TestVerifyFindsWhatOpenDoesNot(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "out")
	if err := Pack(t.Context(), given{letters(t)}, Env{}, dir); err != nil {
		t.Fatal(err)
	}
	shard := filepath.Join(dir, "test", "00000.shard")
	b, err := os.ReadFile(shard)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)-2] ^= 1
	if err := os.WriteFile(shard, b, 0o644); err != nil {
		t.Fatal(err)
	}
	opened(t, &Packed{Path: dir}, Env{})
	if _, err := Verify(t.Context(), dir, Env{}); err == nil || !strings.Contains(err.Error(), "00000.shard: offset 64: block 0 (records 0 to 5) is corrupt") {
		t.Errorf("a flipped bit: %v", err)
	}
	text, err := os.ReadFile(filepath.Join(dir, manifestName))
	if err == nil {
		err = errors.Join(os.WriteFile(shard, flip(b, len(b)-2), 0o644),
			os.WriteFile(filepath.Join(dir, manifestName), bytes.ReplaceAll(text, []byte(hexOf(letters(t).Fingerprint())), bytes.Repeat([]byte("00"), 32)), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(t.Context(), dir, Env{}); err == nil || !strings.Contains(err.Error(), "the fingerprint of the content is ") {
		t.Errorf("another fingerprint: %v", err)
	}
}

func flip(b []byte, i int) []byte {
	b[i] ^= 1
	return b
}

func TestPackedDataReplaceTheirSources(t *testing.T) {
	spec := smallImages(writeTree(t, photos(t)))
	env := Env{CacheDir: t.TempDir()}
	d, _ := opened(t, spec, env)
	dir := filepath.Join(t.TempDir(), "out")
	if err := Pack(t.Context(), spec, env, dir); err != nil {
		t.Fatal(err)
	}
	elsewhere := Env{CacheDir: t.TempDir(), Packed: dir}
	gone := smallImages("nowhere")
	got, _ := opened(t, gone, elsewhere)
	if got.Fingerprint() != d.Fingerprint() {
		t.Error("another fingerprint")
	}
	gone.Size = []int{4, 4}
	if _, _, err := Open(t.Context(), gone, elsewhere); err == nil || !strings.Contains(err.Error(), `"size":[2,3]`) || !strings.Contains(err.Error(), `expected {"classes":null`) {
		t.Errorf("another size: %v", err)
	}
	if _, _, err := Open(t.Context(), newIMDb(), elsewhere); err == nil || !strings.Contains(err.Error(), "it contains image_folder data, expected imdb") {
		t.Errorf("another kind: %v", err)
	}
}

func TestReadingPackedDataAllocatesNothing(t *testing.T) {
	for name, d := range everyEncoding(t) {
		s := read(t, d, 0)
		readAll(t, d)
		if n := testing.AllocsPerRun(100, func() {
			Prefetch(d, []int{1})
			if _, err := d.Read(1, s.X, s.Y); err != nil {
				t.Fatal(err)
			}
		}); n != 0 {
			t.Errorf("%s: a Read allocates %v times", name, n)
		}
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
		"a class too high": {packMeta{Encoding: inFloats, Info: Info{Input: []int{1}, Target: 1, Classes: 2}}, value(2), value(0), "record 0: class id is 2, want an integer from 0 to 1"},
		"half a class":     {packMeta{Encoding: inBytes, Info: Info{Input: []int{1}, Target: 1, Classes: 2}}, value(0.5), []byte{1}, "record 0: class id is 0.5"},
		"no target":        {packMeta{Encoding: inFloats, Info: Info{Input: []int{1}, Target: 1}}, value(nan), value(0), "record 0: target 0 is NaN, want a finite number"},
		"no input":         {packMeta{Encoding: inFloats, Info: Info{Input: []int{2}, Target: 1}}, value(1), value(0, nan), "record 0: input 1 is NaN, want a finite number"},
		"a word too high":  {packMeta{Encoding: inTokens, Info: Info{Input: []int{2}, Target: 1, Classes: 2, Preprocess: words}}, value(1), ids(1, 3), "record 0: input 1 is 3, want a token id from 0 to 2"},
		"a negative word":  {packMeta{Encoding: inTokens, Info: Info{Input: []int{2}, Target: 1, Classes: 2}}, value(1), ids(-1, 3), "record 0: input 0 is -1, want a token id from 0 to"},
	} {
		dir := t.TempDir()
		p, err := createPart(dir, c.meta)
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
	p, err := createPart(dir, packMeta{Encoding: inTokens, Info: Info{Input: []int{2}, Target: 1, Preprocess: words}})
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

func TestEveryWayOfReadingHasADecoderVersionOfItsOwn(t *testing.T) {
	t.Parallel()
	readers := map[int]int{}
	for version := numerics.V2; version <= numerics.Newest; version++ {
		decoder := numerics.Decoder(version)
		if _, taken := readers[decoder]; decoder == 0 || taken {
			t.Errorf("numerics version %d has no decoder version of its own", version)
		}
		readers[decoder] = version
	}
}

// Numbers in a header cost no memory that the file does not back.
func TestFalseSizesAllocateNoMemory(t *testing.T) {
	lying := []byte("\x93NUMPY\x01\x00\x3e\x00{'descr': '|u1', 'fortran_order': False, 'shape': (2,268435455)}")
	lying[8] = byte(len(lying) - 10)
	png := asPNG(t, 2, 2, "ffffff")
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
		"zeros.csv.gz": zipped(t, append([]byte("a,b\n1,x\n2,\""), make([]byte, reader.MaxRow+1)...)),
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
		"table":  {table, 12 * reader.MaxRow}, // a row of so many bytes is read, in buffers that grow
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
		if _, _, err := descriptorOf(c.spec).open(ended, Env{CacheDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.spec.Kind(), err, c.want)
		}
	}
}

func TestAMissingFileAndASplitOfNaNAreErrors(t *testing.T) {
	_, _, err := Open(t.Context(), &NPZ{Path: "none.npz", X: "x", Y: "y", Scale: 1}, Env{Dir: t.TempDir(), CacheDir: t.TempDir()})
	if !errors.Is(err, fs.ErrNotExist) || checkSplit(math.NaN()) == nil {
		t.Errorf("got %v and %v", err, checkSplit(math.NaN()))
	}
}

func TestADirectoryThatCannotBeSyncedIsNoError(t *testing.T) {
	const dir = "/proc" // one on Linux
	d, err := os.Open(dir)
	if err != nil {
		t.Skip(err)
	}
	defer d.Close()
	if d.Sync() == nil {
		t.Skip("this system syncs " + dir)
	}
	if err := files.SyncDir(dir); err != nil {
		t.Error(err)
	}
	if files.SyncDir(t.TempDir()+"/missing") == nil {
		t.Error("a missing directory was synced")
	}
}
