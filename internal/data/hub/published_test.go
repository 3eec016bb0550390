package hub

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/format/safetensors"
)

// wantedSums wants the pieces of a tensor.
type wantedSums [][32]byte

func (wantedSums) MayHave(int) bool        { return true }
func (w wantedSums) Has(sum [32]byte) bool { return slices.Contains(w, sum) }

// publish gives a mock a file with two tensors, and caches it. It returns the pieces of the second, whose elements are
// stored as float32 and hashed in 16 bits.
func publish(t *testing.T, m *mock) wantedSums {
	base := floats.Values{Float32: slices.Repeat([]float32{3, 0.5}, pieces.Bytes/4+5)}
	other := floats.Values{Float32: []float32{0.1, 0.2}}
	prefix, _ := safetensors.Prefix([]safetensors.Entry{
		{Name: "a", DType: floats.F32, Shape: []int{other.Len()}},
		{Name: "b", DType: floats.F32, Shape: []int{base.Len()}},
	}, nil)
	m.files[shard1] = string(slices.Concat(prefix, other.Bytes(), base.Bytes()))
	write(t, filepath.Join(m.cache, "snapshots", commit, shard1), m.files[shard1])
	index := pieces.Index{"": {Values: base}}
	index.Hash(nil)
	return index[""].Sums
}

// readAll reads the pieces of a file, and compares them with their hashes.
func readAll(t *testing.T, file Published) error {
	r, err := file.Open(t.Context())
	if err != nil {
		return err
	}
	defer r.Close()
	for _, p := range file.Pieces {
		if b, err := r.Read(p); err != nil || sha256.Sum256(b) != p.Sum {
			return fmt.Errorf("the piece at %d is wrong: %v", p.Offset, err)
		}
	}
	return nil
}

func TestAnotherMachineReadsPublishedPiecesWithoutCredentials(t *testing.T) {
	m := newMock(t)
	t.Setenv("HF_TOKEN", "secret")
	t.Setenv("HF_ENDPOINT", strings.Replace(m.hub.URL, "//", "//user:secret@", 1))
	found, err := Locate(t.Context(), name, publish(t, m))
	if err != nil || len(found) != 1 || len(found[0].Pieces) != 2 || found[0].Endpoint != m.hub.URL {
		t.Fatalf("found %v (%v), want two pieces of one file", found, err)
	}
	if got, want := m.take(""), []string{"hub /api/models/" + name + "/revision/main"}; !slices.Equal(got, want) {
		t.Errorf("the requests are %q, want %q", got, want)
	}
	if err := readAll(t, found[0]); err != nil || len(m.take("")) > 0 {
		t.Errorf("a machine with the file in its cache has asked the Hub, or has the error %v", err)
	}

	t.Setenv("HF_HOME", t.TempDir())
	if err := readAll(t, found[0]); err != nil {
		t.Error(err)
	}
	request := fmt.Sprintf(" /%s/resolve/%s/%s bytes=%d-", name, commit, shard1, found[0].Pieces[0].Offset)
	if got, want := m.take(""), []string{"hub" + request, "cdn" + request}; !slices.Equal(got, want) {
		t.Errorf("the requests are %q, want %q", got, want)
	}
	t.Setenv("HF_HUB_OFFLINE", "1")
	if err := readAll(t, found[0]); err == nil || len(m.take("")) > 0 {
		t.Error("a machine that is offline has asked the Hub")
	}
}

func TestOnlyTheWantedPiecesOfAPublicModelAreLocated(t *testing.T) {
	m := newMock(t)
	wanted := publish(t, m)
	for model, sums := range map[string]wantedSums{name: nil, "acme/uncached": wanted, "../" + name: wanted} {
		if found, err := Locate(t.Context(), model, sums); found != nil || err != nil || len(m.take("")) > 0 {
			t.Errorf("for %s, it has asked the Hub or found %v (%v)", model, found, err)
		}
	}
	for _, answer := range []string{`{"private": true}`, `{"gated": "auto"}`} {
		m.intercept = func(w http.ResponseWriter, _ *http.Request) bool { fmt.Fprint(w, answer); return true }
		if found, err := Locate(t.Context(), name, wanted); found != nil || err != nil {
			t.Errorf("with %s, it has found %v (%v)", answer, found, err)
		}
	}
}

func TestInvalidPublishedFilesAndPiecesAreRejected(t *testing.T) {
	m := newMock(t)
	found, err := Locate(t.Context(), name, publish(t, m))
	if err != nil {
		t.Fatal(err)
	}
	for what, change := range map[string]func(*Published){
		"file":   func(p *Published) { p.File = "../" + commit + "/" + shard1 },
		"commit": func(p *Published) { p.Commit = "main" },
		"model":  func(p *Published) { p.Model += "/.." },
		"length": func(p *Published) { p.Pieces[0].Len = 1 << 40 },
		"type":   func(p *Published) { p.Pieces[0].Stored = "I8" },
	} {
		file := found[0]
		file.Pieces = slices.Clone(file.Pieces)
		change(&file)
		if err := readAll(t, file); err == nil || !strings.Contains(err.Error(), "invalid") {
			t.Errorf("another %s gives the error %v", what, err)
		}
	}
}
