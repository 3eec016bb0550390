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
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/realdata"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// study is the job of an example on the first samples of its data.
type study struct {
	name    string
	samples int // with -full
	few     int // without
	epochs  int
	// data writes the first n samples into a directory and returns the data section of the job file, with %s for the directory.
	data func(t *testing.T, dir string, n int) string
	cell string // "SOURCE,nodes=N" to train without -full; "": none
}

var studies = []study{
	{"mnist-mlp-deep", 16000, 1500, 3, digits, "web,nodes=3"},
	{"mnist-cnn", 2800, 0, 2, digits, ""},
	{"imdb-lstm", 4000, 500, 3, reviews, "packed,nodes=2"},
	{"cats-vs-dogs", 240, 0, 2, photos, ""},
	{"cats-vs-dogs-augmented", 240, 60, 2, photos, "peers,nodes=2"},
}

// Each study has one model for 1, 2 and 3 nodes with the data from the path in the job file, from packed shards, from a web
// server and from another node, and with a node that is killed.
func TestEverySourceOfDataGivesOneModel(t *testing.T) {
	inParallel(t)
	for _, s := range studies {
		if !*full && s.cell == "" {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			p := s.prepare(t)
			for _, from := range []string{"path", "packed", "web", "peers"} {
				for nodes := 1; nodes <= 3; nodes++ {
					cell := fmt.Sprintf("%s,nodes=%d", from, nodes)
					if from == "peers" && nodes == 1 || !*full && cell != s.cell {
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
	flags map[string]string // values of --data, by source
	bare  string            // job file with a path that doesn't exist
}

func (s study) prepare(t *testing.T) *prepared {
	n, dir := ifFull(s.few, s.samples), t.TempDir()
	line := s.data(t, dir, n)
	text := regexp.MustCompile(`(?m)^data: .*$`).ReplaceAllLiteralString(readFile(t, "../../../examples/"+s.name+".yaml"), "data: {"+line+"}")
	text = regexp.MustCompile(`(?m)^epochs: .*$`).ReplaceAllLiteralString(text, fmt.Sprintf("epochs: %d", s.epochs))
	text += "checkpoint: {every_steps: 4}\n"
	split := 5
	if strings.Contains(text, "split: 0.1") {
		split = 10
	}
	p := &prepared{job: job{name: s.name, yaml: strings.ReplaceAll(text, "%s", dir), cache: filepath.Join(dir, "cache"), samples: n - n/split, micro: 4}}
	p.bare = writeFile(t, dir, "bare.yaml", strings.ReplaceAll(text, "%s", filepath.Join(dir, "nowhere")))
	packed := filepath.Join(dir, "packed")
	output(t, exec.Command(program, "data", "pack", writeFile(t, dir, "job.yaml", p.yaml), packed), "DLNODE_DATA="+p.cache)
	server := httptest.NewServer(http.FileServer(http.Dir(packed)))
	t.Cleanup(server.Close)
	p.flags = map[string]string{"packed": packed, "web": server.URL, "peers": "peers"}
	return p
}

// train trains with data from a source, and kills and restarts the last node after a third of the steps. A node with another
// source has neither the path nor a cache. The first node reads the path for its peers.
func (p *prepared) train(t *testing.T, from string, count int) {
	f := newRun(t, p.job)
	f.brake()
	node := func(i int) rig.Node {
		if from == "path" || from == "peers" && i == 0 {
			return rig.Node{}
		}
		return rig.Node{Job: p.bare, Flags: []string{"--data", p.flags[from]}, Env: []string{"DLNODE_DATA=" + t.TempDir()}}
	}
	var nodes []rig.Node
	for i := range count {
		nodes = append(nodes, node(i))
	}
	victim := f.launchEach(nodes...)[count-1]
	f.reach(f.want.Step / 3)
	victim.kill()
	if victim.exit(); victim.Output().Result != nil {
		t.Errorf("%s had finished before it was killed", victim.ID)
	}
	f.start(victim.ID, node(count-1))
	f.finish()
	if count > 1 { // else it computed the steps after the last checkpoint twice
		f.audit()
	}
}

// digits writes the first images of MNIST.
func digits(t *testing.T, dir string, n int) string {
	mnist := realdata.Path(t, realdata.MNIST)
	for _, part := range []struct {
		name string
		n    int
	}{{"train", n}, {"t10k", n / 10}} {
		for _, file := range []struct {
			name       string
			head, each int
		}{{"images-idx3-ubyte", 16, 28 * 28}, {"labels-idx1-ubyte", 8, 1}} {
			name := part.name + "-" + file.name
			z, err := gzip.NewReader(strings.NewReader(readFile(t, filepath.Join(mnist, name+".gz"))))
			check(t, err)
			cut := make([]byte, file.head+part.n*file.each)
			_, err = io.ReadFull(z, cut)
			check(t, err)
			binary.BigEndian.PutUint32(cut[4:], uint32(part.n))
			check(t, os.WriteFile(filepath.Join(dir, name), cut, 0o644))
		}
	}
	return "idx: {train_images: %s/train-images-idx3-ubyte, train_labels: %s/train-labels-idx1-ubyte, " +
		"test_images: %s/t10k-images-idx3-ubyte, test_labels: %s/t10k-labels-idx1-ubyte, classes: 10}"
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
	f, err := os.Open(realdata.Path(t, name))
	check(t, err)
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
		check(t, err)
		for end, n := range want {
			if n == 0 || h.Typeflag != tar.TypeReg || !strings.HasSuffix("/"+path.Dir(h.Name), "/"+end) {
				continue
			}
			want[end]--
			left--
			check(t, cut.WriteHeader(h))
			if _, err := io.Copy(cut, from); err != nil {
				t.Fatal(err)
			}
			break
		}
	}
	check(t, errors.Join(cut.Close(), os.WriteFile(to, out.Bytes(), 0o644)))
}
