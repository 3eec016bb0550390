package hub

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ollamaManifest lists the layers of a model, or its variants for Ollama's runners. A variant has its own layers, or
// else the digest of its manifest, which is in the store only if that variant was downloaded.
type ollamaManifest struct {
	Layers    []struct{ MediaType, Digest string }
	Manifests []ollamaManifest

	Runner, Digest string // of a variant
}

// ollamaLayer begins the media type of a layer.
const ollamaLayer = "application/vnd.ollama.image."

// ggufRunners are the runners whose variants are GGUF files, in Ollama's order of preference.
var ggufRunners = []string{"llamacpp", "ggml"}

// useTheHub is the way out for a model of which Ollama has no GGUF file.
const useTheHub = "use the original model on the Hugging Face Hub, as OWNER/NAME"

// readManifest reads the manifest of a model, or that of its best variant in GGUF.
func readManifest(store, file, name string) (ollamaManifest, error) {
	list, err := readManifestFile(file)
	if err != nil || len(list.Manifests) == 0 {
		return list, err
	}
	var absent []string // runners
	for _, runner := range ggufRunners {
		for _, variant := range list.Manifests {
			if !strings.EqualFold(strings.TrimSpace(variant.Runner), runner) {
				continue
			}
			if len(variant.Layers) > 0 {
				return variant, nil
			}
			blob, err := blobOf(store, variant.Digest)
			if err == nil {
				variant, err = readManifestFile(blob)
			}
			if !errors.Is(err, fs.ErrNotExist) {
				return variant, err
			}
			absent = append(absent, runner)
		}
	}
	if absent == nil {
		return list, errors.New("it has no variant in GGUF, the only format of Ollama that is supported: " + useTheHub)
	}
	return list, notInStore(advice.To("its variant in GGUF is not in Ollama's store. To download it",
		pull(name).With("--runner", absent[0])))
}

const maxManifest = 64 << 20 // bytes; a model in MLX has a layer for each tensor

func readManifestFile(file string) (manifest ollamaManifest, err error) {
	text, err := files.ReadFile(file, maxManifest)
	if err != nil {
		return manifest, errUnreadableStore(err)
	}
	if err := json.Unmarshal(text, &manifest); err != nil {
		return manifest, fmt.Errorf("its manifest %s is corrupt (pull or create the model again): %w", file, err)
	}
	return manifest, nil
}

// Modelfile holds what Ollama stores beside the weights of a model, apart from its template.
type Modelfile struct {
	System, License string
	Parameters      map[string]any
}

// read adds a layer of the kind params, system or license.
func (f *Modelfile) read(kind, blob string) error {
	const maxLayer = 1 << 20 // bytes
	text, err := files.ReadFile(blob, maxLayer)
	switch {
	case err != nil:
	case kind == "params":
		err = json.Unmarshal(text, &f.Parameters)
	case kind == "system":
		f.System = string(text)
	default:
		f.License += string(text) + "\n"
	}
	return err
}

// openOllama sets the GGUF file and the Modelfile of a model in Ollama's store.
func (m *Model) openOllama() error {
	store, file, err := FindOllama(m.Name)
	if err != nil {
		return err
	}
	name := strings.TrimPrefix(m.Name, ollamaPrefix)
	manifest, err := readManifest(store, file, name)
	if err != nil {
		return err
	}
	var parts []string // of the GGUF file
	hasTensors := false
	for _, layer := range manifest.Layers {
		blob, err := blobOf(store, layer.Digest)
		if err != nil {
			return err
		}
		switch kind := strings.TrimPrefix(layer.MediaType, ollamaLayer); kind {
		case "model":
			parts = append(parts, blob)
			if err := checkReadable(blob); err != nil {
				return errInLayer(name, kind, err)
			}
		case "tensor":
			hasTensors = true
		case "adapter":
			return errors.New("its Modelfile has an ADAPTER, which is not supported (use its base model, or merge them with llama-export-lora)")
		case "projector":
			m.Doubts = append(m.Doubts, VisionDoubt)
		case "params", "system":
			if err := m.Modelfile.read(kind, blob); err != nil {
				return errInLayer(name, kind, err)
			}
		case "license":
			if err := m.Modelfile.read(kind, blob); err != nil {
				m.Doubts = append(m.Doubts, fmt.Sprintf("an export will lack the LICENSE of the model's Modelfile: %v", err))
			}
		case "messages":
			m.Doubts = append(m.Doubts, "the MESSAGE lines of the model's Modelfile are not read, and an export lacks them (add them to the chats)")
		}
	}
	switch {
	case len(parts) == 1:
		m.GGUF = parts[0]
	case len(parts) > 1:
		if m.GGUF, err = linkParts(parts, m.cache); err != nil {
			return fmt.Errorf("cannot link to the parts of its GGUF file "+
				"(use the files from which it was created): %w", err)
		}
	case hasTensors:
		return errors.New("the store has no GGUF file of it, only tensors for MLX, which are not supported: " +
			"pull a tag in GGUF, or " + useTheHub)
	default:
		return errors.New("the store has no GGUF file of it, since it runs in the cloud: " +
			"pull a local tag, or " + useTheHub)
	}
	return nil
}

func checkReadable(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	return f.Close()
}

// errInLayer returns the error about a layer of a model, with its remedy.
func errInLayer(name, kind string, err error) error {
	err = fmt.Errorf("its layer %s: %w", kind, err)
	if errors.Is(err, fs.ErrPermission) {
		return errUnreadableStore(err)
	}
	return fmt.Errorf("%w\n%s", err, advice.To("Create the model again, or download it with", pull(name)))
}

// linkParts gives the blobs of a split GGUF file the names by which its parts are found, as links in dlnode's cache.
// It returns the first one.
func linkParts(blobs []string, cache string) (first string, err error) {
	if cache == "" {
		if cache, err = dataset.DefaultCacheDir(); err != nil {
			return "", err
		}
	}
	for i, blob := range blobs {
		if blobs[i], err = filepath.Abs(blob); err != nil {
			return "", err
		}
	}
	dir := filepath.Join(cache, "ollama", fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", blobs))))
	part := func(i int) string { return filepath.Join(dir, fmt.Sprintf("model-%05d-of-%05d.gguf", i+1, len(blobs))) }
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return "", err
	}
	for i, blob := range blobs {
		if err := os.Symlink(blob, part(i)); err != nil && !errors.Is(err, fs.ErrExist) {
			return "", err
		}
	}
	return part(0), nil
}
