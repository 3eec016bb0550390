package hub

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A testStore is the store that OLLAMA_MODELS names.
type testStore struct {
	*testing.T
	dir string
}

func newStore(t *testing.T) testStore {
	s := testStore{t, t.TempDir()}
	t.Setenv("OLLAMA_MODELS", s.dir)
	return s
}

func (s testStore) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s testStore) write(path, content string) {
	s.check(files.Write(filepath.Join(s.dir, path), strings.NewReader(content)))
}

// blob stores some content, and returns its digest.
func (s testStore) blob(content string) string {
	hex := fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	s.write("blobs/sha256-"+hex, content)
	return "sha256:" + hex
}

// layers returns the field of a manifest for layers that are given as KIND=CONTENT.
func (s testStore) layers(all ...string) string {
	for i, layer := range all {
		kind, content, _ := strings.Cut(layer, "=")
		all[i] = fmt.Sprintf(`{"mediaType": "%s%s", "digest": %q}`, ollamaLayer, kind, s.blob(content))
	}
	return `"layers": [` + strings.Join(all, ", ") + "]"
}

func (s testStore) manifest(layers ...string) string { return "{" + s.layers(layers...) + "}" }

// variant returns the entry of a list for a manifest, which is in the store unless it is "".
func (s testStore) variant(runner, manifest string) string {
	digest := "sha256:" + strings.Repeat("1", 64)
	if manifest != "" {
		digest = s.blob(manifest)
	}
	return fmt.Sprintf(`{"runner": %q, "digest": %q}`, runner, digest)
}

func listOf(variants ...string) string {
	return `{"manifests": [` + strings.Join(variants, ", ") + "]}"
}

// link names a blob in the newer layout.
func (s testStore) link(name, digest string) {
	path := filepath.Join(s.dir, "manifests-v2", name)
	s.check(os.MkdirAll(filepath.Dir(path), 0o755))
	if err := os.Symlink("../../../../blobs/"+strings.Replace(digest, ":", "-", 1), path); err != nil {
		s.Skip(err) // Windows needs a privilege
	}
}

func (s testStore) open(name string) (*Model, error) {
	return Open(s.Context(), ollamaPrefix+name, dataset.Env{CacheDir: filepath.Join(s.dir, "cache")})
}

// weightsOf returns the content of all parts of a model's GGUF file.
func (s testStore) weightsOf(name string) (content string) {
	s.Helper()
	m, err := s.open(name)
	s.check(err)
	for _, part := range gguf.Parts(m.GGUF) {
		text, err := os.ReadFile(part)
		s.check(err)
		content += string(text)
	}
	return content
}

func TestAModelIsFoundInBothLayoutsOfOllama(t *testing.T) {
	s := newStore(t)
	const older, library = "manifests/registry.ollama.ai/library/", "ollama.com/library/"
	created := s.blob(s.manifest("model=created", "template="))
	s.link(library+"shop/latest", created)
	s.write(older+"shop/latest", s.manifest("model=for a downgrade"))
	old := s.manifest("projector=", "model=old")
	s.write(older+"old/1b", old)
	s.link(library+"old/1b", "sha256:gone")
	s.write("manifests-v2/localhost%3A5000/me/copy/Q8_0", s.manifest("model=copied"))
	s.link(library+"split/latest", s.blob(s.manifest("model=one ", "model=two", "draft=no")))
	mlx, original := s.variant("mlx", s.manifest("tensor=")), s.variant("ggml", s.manifest("model=original"))
	converted := s.variant("llamacpp", s.manifest("model=converted"))
	s.link(library+"converted/latest", s.blob(listOf(mlx, original, converted)))
	s.link(library+"partial/latest", s.blob(listOf(mlx, s.variant("llamacpp", ""), original)))
	s.link(library+"inline/latest", s.blob(listOf(`{"runner": "llamacpp", `+s.layers("model=inline")+"}")))

	for name, want := range map[string]string{
		"shop": "created", "Shop:Latest": "created", "registry.ollama.ai/library/shop": "created",
		created[7:19]: "created", fmt.Sprintf("%.6x", sha256.Sum256([]byte(old))): "old",
		"old:1b": "old", "ollama.com/library/old:1b": "old", "localhost:5000/me/copy:Q8_0": "copied",
		"split": "one two", "converted": "converted", "partial": "original", "inline": "inline",
	} {
		if got := s.weightsOf(name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if m, err := s.open("old:1b"); err != nil || !slices.Contains(m.Doubts, VisionDoubt) {
		t.Errorf("the vision part is not named: %v", err)
	}
}

func TestEachUnusableModelOfOllamaHasAWayOut(t *testing.T) {
	s := newStore(t)
	mlx := s.variant("mlx", s.manifest("tensor="))
	for name, manifest := range map[string]string{
		"apple/latest":      listOf(mlx, s.variant("ggml", "")),
		"cloud/latest":      s.manifest(),
		"corrupt/latest":    "{",
		"imported/latest":   s.manifest("tensor="),
		"incomplete/latest": strings.Replace(s.manifest("model="), "sha256:e", "sha256:0", 1),
		"lora/latest":       s.manifest("model=", "adapter="),
		"mlx/latest":        listOf(mlx),

		"apple/._latest":                      "",
		"llamacpp/" + strings.Repeat("a", 64): s.manifest("model="),
	} {
		s.write("manifests-v2/ollama.com/library/"+name, manifest)
	}
	for name, c := range map[string]struct {
		want    string
		missing bool
	}{
		"other":      {"it has apple:latest, cloud:latest", true},
		"other:2b":   {"'ollama pull other:2b'", true},
		"apple":      {"\n  ollama pull apple --runner ggml", true},
		"incomplete": {"\n  ollama pull incomplete", true},
		"cloud":      {"in the cloud: pull a local tag", false},
		"corrupt":    {"pull or create the model again", false},
		"imported":   {"MLX, which are not supported: pull a tag in GGUF", false},
		"mlx":        {"as OWNER/NAME", false},
		"lora":       {"ADAPTER", false},
		"../apple":   {"expected ollama:NAME", false},
	} {
		_, err := s.open(name)
		if err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, fs.ErrNotExist) != c.missing {
			t.Errorf("%s: got %v, want %+v", name, err, c)
		}
	}
}

func TestAnUnreadableStoreIsNotCalledEmpty(t *testing.T) {
	own, service := newStore(t), newStore(t)
	own.write("manifests/registry.ollama.ai/library/mine/latest", own.manifest("model="))
	service.write("manifests/registry.ollama.ai/library/shop/latest", service.manifest("model="))
	service.check(os.Chmod(service.dir, 0))
	defer os.Chmod(service.dir, 0o700) // without it, the test fails to remove the directory
	if _, err := os.ReadDir(service.dir); err == nil {
		t.Skip("this user may read everything")
	}
	stores := []string{service.dir, own.dir}
	if _, _, err := findOllama(stores, "mine"); err != nil {
		t.Errorf("a model in the other store: %v", err)
	}
	_, _, err := findOllama(stores, "shop")
	if !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "usermod -a -G ollama") {
		t.Errorf("got %v", err)
	}
}

func TestAMistypedStoreIsNotCalledEmpty(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	if err := os.Mkdir(filepath.Join(store, "manifests"), 0o700); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{store: "it has none", store + "-typo": "there is no store"} {
		_, _, err := findOllama([]string{dir}, "shop")
		if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", dir, err, want)
		}
	}
}
