package hub

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Ollama's store is only read:
//
//	manifests/HOST/NAMESPACE/NAME/TAG   lists the layers of a model by their digests
//	blobs/sha256-DIGEST                 a layer, such as a GGUF file
const (
	ollamaPrefix    = "ollama:"
	ollamaHost      = "registry.ollama.ai"
	ollamaNamespace = "library"
	ollamaLayer     = "application/vnd.ollama.image."
)

var (
	ollamaName   = regexp.MustCompile(`^(?:(?:(\w[\w.:-]*)/)?(\w[\w.-]*)/)?(\w[\w.-]*)(?::(\w[\w.-]*))?$`)
	ollamaDigest = regexp.MustCompile(`^sha256[:-]([0-9a-f]{64})$`)
)

// IsOllama reports whether s names a model in the local store of Ollama: ollama:NAME[:TAG].
func IsOllama(s string) bool { return strings.HasPrefix(s, ollamaPrefix) }

// FindOllama returns the store and the manifest of a model for which [IsOllama] is true. The error wraps fs.ErrNotExist if no store has it.
func FindOllama(name string) (store, manifest string, err error) {
	name = strings.TrimPrefix(name, ollamaPrefix)
	m := ollamaName.FindStringSubmatch(name)
	if m == nil {
		return "", "", errors.New("expected ollama:NAME[:TAG], with a name as 'ollama list' shows it")
	}
	stores := ollamaStores()
	wanted := path.Join(cmp.Or(m[1], ollamaHost), cmp.Or(m[2], ollamaNamespace), m[3], cmp.Or(m[4], "latest"))
	var others []string
	for _, store := range stores {
		manifests := filepath.Join(store, "manifests")
		found, _ := fs.Glob(os.DirFS(manifests), "*/*/*/*") // the pattern is valid
		for _, file := range found {
			if strings.EqualFold(file, wanted) { // as Ollama compares names
				return store, filepath.Join(manifests, filepath.FromSlash(file)), nil
			}
			short := strings.TrimPrefix(strings.TrimPrefix(path.Dir(file), ollamaHost+"/"), ollamaNamespace+"/")
			others = append(others, short+":"+path.Base(file))
		}
	}
	return "", "", notInStore(fmt.Sprintf("Ollama has no such model in %s; it has %s ('ollama pull %s' downloads a model, and OLLAMA_MODELS selects another store)",
		strings.Join(stores, " or "), cmp.Or(field.FirstFew(others), "none"), name))
}

// notInStore is an error that counts as fs.ErrNotExist.
type notInStore string

func (e notInStore) Error() string { return string(e) }
func (e notInStore) Unwrap() error { return fs.ErrNotExist }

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
	manifest, err := files.ReadJSON[struct {
		Layers []struct{ MediaType, Digest string }
	}](file)
	if err != nil {
		return err
	}
	for _, layer := range manifest.Layers {
		switch kind, digest := strings.TrimPrefix(layer.MediaType, ollamaLayer), ollamaDigest.FindStringSubmatch(layer.Digest); {
		case digest == nil:
			return fmt.Errorf("%s: invalid digest %q", file, layer.Digest)
		case kind == "model" && m.GGUF != "":
			return errors.New("it has several GGUF files, which is not supported (merge them with llama-gguf-split)")
		case kind == "model":
			m.GGUF = filepath.Join(store, "blobs", "sha256-"+digest[1])
		case kind == "adapter":
			return errors.New("its Modelfile has an ADAPTER, which is not supported (use its base model, or merge them with llama-export-lora)")
		case kind == "projector":
			m.Doubts = append(m.Doubts, VisionDoubt)
		case kind == "params" || kind == "system" || kind == "license":
			if err := m.Modelfile.read(kind, filepath.Join(store, "blobs", "sha256-"+digest[1])); err != nil && kind == "license" {
				m.Doubts = append(m.Doubts, fmt.Sprintf("an export will lack the LICENSE of the model's Modelfile: %v", err))
			} else if err != nil {
				return fmt.Errorf("its layer %s: %w", kind, err)
			}
		case kind == "messages":
			m.Doubts = append(m.Doubts, "the MESSAGE lines of the model's Modelfile are not read, and an export lacks them (add them to the chats)")
		}
	}
	if m.GGUF == "" {
		return errors.New("the store has no GGUF file of it: it runs in the cloud, or has another format")
	}
	return nil
}
