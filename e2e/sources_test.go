//go:build unix

package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// study is the job of an example on the first samples of its data.
type study struct {
	name    string
	samples int // without -full
	epochs  int
	// data writes the first n samples into a directory and returns the data section of the job file, with %s for the directory.
	data  func(t *testing.T, dir string, n int) string
	cells []string // "SOURCE,nodes=N" to train without -full; the last one if long tests are off
}

var studies = []study{
	{"mnist-mlp-deep", 4000, 3, digits, []string{"packed,nodes=2", "web,nodes=3", "peers,nodes=2"}},
	{"mnist-cnn", 700, 2, digits, []string{"path,nodes=2"}},
	{"imdb-lstm", 1000, 3, reviews, []string{"path,nodes=3", "web,nodes=1"}},
	{"cats-vs-dogs", 60, 2, photos, []string{"packed,nodes=2"}},
	{"cats-vs-dogs-augmented", 60, 2, photos, []string{"peers,nodes=2"}},
}

// larger is the factor for samples with -full.
const larger = 4

// source is a place where nodes read their data.
type source struct {
	name    string
	flags   func(p *prepared, i int) []string // of the i-th node
	missing func(i int) bool                  // whether the i-th node is missing the data that the job file names
}

var sources = []source{
	{"path", func(*prepared, int) []string { return nil }, func(int) bool { return false }},
	{"packed", func(p *prepared, _ int) []string { return []string{"--data", p.packed} }, func(int) bool { return true }},
	{"web", func(p *prepared, _ int) []string { return []string{"--data", p.url} }, func(int) bool { return true }},
	{"peers", func(_ *prepared, i int) []string {
		if i == 0 {
			return nil
		}
		return []string{"--data", "peers"}
	}, func(i int) bool { return i > 0 }},
}

// Each study has one model for 1, 2 and 3 nodes with the data from the path in the job file, from packed shards, from a web
// server and from another node, and with a node that is killed.
func TestEverySourceOfDataGivesOneModel(t *testing.T) {
	if !*full {
		longtest.Only(t)
	}
	for _, s := range studies {
		t.Run(s.name, func(t *testing.T) {
			p := s.prepare(t)
			for _, from := range sources {
				for nodes := 1; nodes <= 3; nodes++ {
					cell := fmt.Sprintf("%s,nodes=%d", from.name, nodes)
					if from.name == "peers" && nodes == 1 || !*full && !slices.Contains(s.cells, cell) {
						continue // a node alone has no peers
					}
					t.Run(cell, func(t *testing.T) { p.train(t, from, nodes) })
				}
			}
		})
	}
}

// prepared is a study with its data in every form.
type prepared struct {
	job
	want   outcome
	cache  string // of the data set at the path
	packed string
	url    string
	bare   string // job file with a path that doesn't exist
}

func (s study) prepare(t *testing.T) *prepared {
	if dataDir() == "" {
		t.Skip("no real data: set DLNODE_TEST_DATA to a directory that holds mnist/*.gz and the two archives")
	}
	text, err := os.ReadFile("../examples/" + s.name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	n, dir := s.samples, t.TempDir()
	if *full {
		n *= larger
	}
	line := s.data(t, dir, n)
	job := regexp.MustCompile(`(?m)^data: .*$`).ReplaceAllLiteralString(string(text), "data: {"+line+"}")
	job = regexp.MustCompile(`(?m)^epochs: .*$`).ReplaceAllLiteralString(job, fmt.Sprintf("epochs: %d", s.epochs))
	job += "checkpoint: {every_steps: 4}\n"
	split := 5
	if strings.Contains(job, "split: 0.1") {
		split = 10
	}
	p := &prepared{cache: filepath.Join(dir, "cache"), packed: filepath.Join(dir, "packed")}
	p.job.name, p.samples, p.micro = s.name, n-n/split, 4
	p.yaml, p.bare = strings.ReplaceAll(job, "%s", dir), strings.ReplaceAll(job, "%s", filepath.Join(dir, "nowhere"))

	f := newFleet(t, p.job)
	r := f.start("alone", options{cache: p.cache}).finish()
	p.want = outcome{r.ModelSHA256, r.StateSHA256, r.Step, r.Transition}
	pack := exec.Command(program, "data", "pack", f.jobFile(), p.packed)
	pack.Env = append(os.Environ(), "DLNODE_DATA="+p.cache)
	if out, err := pack.CombinedOutput(); err != nil {
		t.Fatalf("packing: %v\n%s", err, out)
	}
	server := httptest.NewServer(http.FileServer(http.Dir(p.packed)))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

// train trains with data from a source, and kills and restarts the last node after a third of the steps.
func (p *prepared) train(t *testing.T, from source, nodes int) {
	began := time.Now()
	f := newFleet(t, p.job)
	f.brake(p.want)
	bare := filepath.Join(f.dir, "bare.yaml")
	if err := os.WriteFile(bare, []byte(p.bare), 0o644); err != nil {
		t.Fatal(err)
	}
	start := func(i, expect int) *process {
		o := options{expect: expect, more: from.flags(p, i), cache: p.cache}
		if from.missing(i) {
			o.job, o.cache = bare, t.TempDir()
		}
		return f.start(fmt.Sprintf("node-%d", i+1), o)
	}
	for i := range nodes {
		start(i, nodes)
	}
	f.reach(p.want.step / 3)
	victim := f.node(fmt.Sprintf("node-%d", nodes))
	victim.kill()
	victim.exit()
	if victim.Output().Result != nil {
		t.Errorf("%s had finished before it was killed", victim.ID)
	}
	start(nodes-1, 0)
	f.finish(p.want)
	if nodes > 1 {
		f.audit(p.want)
	} // else it computed the steps after the last checkpoint twice
	t.Logf("%d steps, model %s, %.1f s", p.want.step, p.want.model[:16], time.Since(began).Seconds())
}

// digits writes the first images of MNIST.
func digits(t *testing.T, dir string, n int) string {
	for _, part := range []struct {
		name string
		n    int
	}{{"train", n}, {"t10k", n / 10}} {
		for _, file := range []struct {
			name       string
			head, each int
		}{{"images-idx3-ubyte", 16, 28 * 28}, {"labels-idx1-ubyte", 8, 1}} {
			name := part.name + "-" + file.name
			raw := unzipped(t, filepath.Join(dataDir(), "mnist", name+".gz"))
			cut := raw[:file.head+part.n*file.each]
			binary.BigEndian.PutUint32(cut[4:], uint32(part.n))
			if err := os.WriteFile(filepath.Join(dir, name), cut, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return "idx: {train_images: %s/train-images-idx3-ubyte, train_labels: %s/train-labels-idx1-ubyte, " +
		"test_images: %s/t10k-images-idx3-ubyte, test_labels: %s/t10k-labels-idx1-ubyte, classes: 10}"
}

func unzipped(t *testing.T, path string) []byte {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() // only read from
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// reviews writes the first reviews of IMDb, half of them positive.
func reviews(t *testing.T, dir string, n int) string {
	cutArchive(t, "aclImdb_v1_labelled.tar.gz", filepath.Join(dir, "reviews.tar"), map[string]int{"train/neg": n / 2, "train/pos": n / 2, "test/neg": 20, "test/pos": 20})
	return "imdb: {path: %s/reviews.tar}"
}

// photos writes the first cats and dogs.
func photos(t *testing.T, dir string, n int) string {
	cutArchive(t, "dogs-vs-cats-2000.tar", filepath.Join(dir, "photos.tar"), map[string]int{"cats": n / 2, "dogs": n / 2})
	return "cats_vs_dogs: {path: %s/photos.tar}"
}

// cutArchive copies the first files of directories of an archive. want has their number by the end of the directory's name.
func cutArchive(t *testing.T, name, to string, want map[string]int) {
	t.Helper()
	f, err := os.Open(filepath.Join(dataDir(), name))
	if err != nil {
		t.Skipf("no real data: %v", err)
	}
	defer f.Close() // only read from
	var in io.Reader = f
	if strings.HasSuffix(name, ".gz") {
		if in, err = gzip.NewReader(f); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	from, cut := tar.NewReader(in), tar.NewWriter(&out)
	left := 0
	for _, n := range want {
		left += n
	}
	for left > 0 {
		h, err := from.Next()
		if errors.Is(err, io.EOF) {
			t.Fatalf("%s: %d files of %v are missing", name, left, want)
		}
		if err != nil {
			t.Fatal(err)
		}
		for end, n := range want {
			if n == 0 || h.Typeflag != tar.TypeReg || !strings.HasSuffix("/"+path.Dir(h.Name), "/"+end) {
				continue
			}
			want[end]--
			left--
			if err := cut.WriteHeader(h); err != nil {
				t.Fatal(err)
			}
			if _, err := io.Copy(cut, from); err != nil {
				t.Fatal(err)
			}
			break
		}
	}
	if err := errors.Join(cut.Close(), os.WriteFile(to, out.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
}
