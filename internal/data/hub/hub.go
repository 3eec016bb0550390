// Package hub finds a published model: in a local directory or GGUF file, in Ollama's store, or on the Hugging Face Hub.
//
// Downloads follow the conventions of the huggingface_hub library: its environment variables, and the layout and locks of its
// cache. Python programs and dlnode therefore use each other's downloads. Every download is verified against the checksum in the
// repository's file list. Only settings, tokenizers and weights are downloaded, and nothing in a repository is executed.
package hub

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Model is a directory with the files of a published model.
type Model struct {
	Dir string // contains the configuration, the tokenizer and the preprocessing settings
	// Name identifies exactly these files: OWNER/NAME@COMMIT for a model from the Hub, or the directory as it was given to Open.
	Name string

	// GGUF is the path of the model's file, if it has that format. Open then leaves Dir empty: see family.UnpackGGUF.
	GGUF string
	// Modelfile is empty unless the model is in Ollama's store.
	Modelfile Modelfile

	KnownDigest string   // the result of Digest, if it is known without reading the files
	Doubts      []string // why this may not be the model that the user means

	repo     *repository // nil for a local directory
	ggufName string      // the name of GGUF in repo
	cache    string      // dataset.Env.CacheDir
}

// A model has one of these files.
const (
	configFile  = "config.json"
	adapterFile = "adapter_config.json" // of a PEFT adapter
)

// settingsFiles are the patterns of the files that Open downloads.
var settingsFiles = []string{
	configFile, adapterFile, "labels.json", "generation_config.json", "preprocessor_config.json",
	"tokenizer.json", "tokenizer_config.json", "special_tokens_map.json", "added_tokens.json", "chat_template.jinja", "vocab.txt",
	"modules.json", "sentence_bert_config.json", "config_sentence_transformers.json", "[0-9]*_*/config.json",
}

// copiedFiles are only copied into exports, which warn if one is missing. Open downloads them if it can.
var copiedFiles = []string{"vocab.json", "merges.txt", "tokenizer.model", "sentencepiece.bpe.model", "processor_config.json"}

// weightsFiles lists the names of a model's weights in order of preference. An index lists the shards of a large model.
var weightsFiles = []string{
	"model.safetensors", "model.safetensors.index.json", "pytorch_model.bin", "pytorch_model.bin.index.json",
	"adapter_model.safetensors", "adapter_model.bin",
}

var modelName = regexp.MustCompile(`^(\w[\w.-]*)/\w[\w.-]*(@\w[\w.-]*(/\w[\w.-]*)*)?$`)

// IsName reports whether s names a model on the Hub: its address, or OWNER/NAME with an optional :TYPE of a GGUF file, and an optional @
// and a branch, tag or commit. If dir contains a file or directory OWNER, or if OWNER is the default directory of runs, s is a path.
// A mistyped path is thus not sent to the Hub. An address or a name with a commit is a path only if it exists.
func IsName(s, dir string) bool {
	s, _ = cutType(s)
	parts := modelName.FindStringSubmatch(urls.HubName(s))
	if urls.HubName(s) != s || pinnedName.MatchString(s) {
		return parts != nil && !exists(filepath.Join(dir, s))
	}
	return parts != nil && parts[1] != rundir.Parent && !exists(filepath.Join(dir, parts[1]))
}

// isOnHub is like IsName, but false for the names of Ollama and for paths of GGUF files.
func isOnHub(s, dir string) bool {
	return !IsOllama(s) && (!HasGGUFName(s) || quantizedName.MatchString(s)) && IsName(s, dir)
}

// IsLocal reports whether the model was opened by a path.
func (m *Model) IsLocal() bool { return !pinnedName.MatchString(m.Name) }

// Open returns the model that name refers to: a directory or a GGUF file, which is relative to env.Dir, or a name of Ollama or on the Hub
// (see [IsOllama] and [IsName]). It downloads everything but the weights, and so no GGUF file. A name with a commit needs no network
// once its files are in the cache. Open also uses env.Offline, env.Progress and env.Log.
func Open(ctx context.Context, name string, env dataset.Env) (*Model, error) {
	m, err := open(ctx, name, env)
	if err != nil && !IsOllama(name) {
		if advice := Meant(name, env.Dir); advice != "" {
			return nil, fmt.Errorf("%w (%s)", err, advice)
		}
	}
	return m, err
}

func open(ctx context.Context, name string, env dataset.Env) (*Model, error) {
	if IsOllama(name) {
		m := &Model{Name: name, cache: env.CacheDir}
		if err := m.openOllama(); err != nil {
			return nil, fmt.Errorf("model %s: %w", name, err)
		}
		return m, nil
	}
	if !isOnHub(name, env.Dir) {
		return openLocal(name, env)
	}
	if env.Log == nil {
		env.Log = slog.New(slog.DiscardHandler)
	}
	s, err := readSettings()
	if err != nil {
		return nil, err
	}
	plain, fileType := cutType(name)
	id, revision, _ := strings.Cut(urls.HubName(plain), "@")
	r := newRepository(id, s, env)
	if fileType != "" {
		file, err := r.openGGUF(ctx, revision, fileType)
		if err != nil {
			return nil, fmt.Errorf("model %s: %w", name, err)
		}
		return &Model{GGUF: r.snapshot(filepath.FromSlash(file)), Name: id + ":" + fileType + "@" + r.commit, repo: r, ggufName: file, cache: env.CacheDir}, nil
	}
	if err := r.open(ctx, revision); err != nil {
		return nil, fmt.Errorf("model %s: %w", name, err)
	}
	return &Model{Dir: r.snapshot(""), Name: id + "@" + r.commit, repo: r, cache: env.CacheDir}, nil
}

func openLocal(name string, env dataset.Env) (*Model, error) {
	dir := name
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(env.Dir, dir)
	}
	switch info, err := os.Stat(dir); {
	case err == nil && !info.IsDir() && HasGGUFName(name) || gguf.IsFile(dir):
		parts := gguf.Parts(dir)
		if i := slices.IndexFunc(parts, func(part string) bool { return !exists(part) }); i >= 0 {
			return nil, fmt.Errorf("model %s: it has %d parts, which must be in one directory, and %s is missing", name, len(parts), filepath.Base(parts[i]))
		}
		return &Model{GGUF: dir, Name: name, cache: env.CacheDir}, nil
	case err == nil && !info.IsDir():
		return nil, fmt.Errorf("model %s: expected a directory with %s, but this is a file, and not in GGUF", name, configFile)
	case err != nil && HasGGUFName(name):
		return nil, fmt.Errorf("model %s: expected a GGUF file, or OWNER/NAME:TYPE on the Hugging Face Hub: %w", name, err)
	}
	if _, err := os.Stat(filepath.Join(dir, configFile)); err != nil && !exists(filepath.Join(dir, adapterFile)) {
		if converted, _ := fs.Glob(os.DirFS(dir), "*.gguf"); converted != nil { // the pattern is valid
			return nil, fmt.Errorf("model %s: the directory has GGUF files: specify one, such as %s", name, filepath.Join(name, converted[0]))
		}
		return nil, fmt.Errorf("model %s: expected a directory with %s, a GGUF file, ollama:NAME, or OWNER/NAME on the Hugging Face Hub: %w", name, configFile, err)
	}
	return &Model{Dir: dir, Name: name, cache: env.CacheDir}, nil
}

// Weights downloads the weights if necessary. It returns the path of their file or of the index of their shards.
func (m *Model) Weights(ctx context.Context) (string, error) {
	if m.GGUF != "" {
		return m.GGUF, m.fetchGGUF(ctx)
	}
	at := slices.IndexFunc(weightsFiles, m.has)
	if at < 0 {
		if err := m.Absent(weightsFiles[0]); err != nil {
			return "", err
		}
		return "", fmt.Errorf("model %s: no weights found in %s (expected one of %s)", m.Name, m.Dir, strings.Join(weightsFiles, ", "))
	}
	if m.repo != nil {
		if err := m.repo.fetchWeights(ctx, weightsFiles[at]); err != nil {
			return "", fmt.Errorf("model %s: %w", m.Name, err)
		}
	}
	if err := files.Root(m.Dir).CheckFile(weightsFiles[at]); err != nil {
		return "", fmt.Errorf("model %s: %w", m.Name, err)
	}
	return filepath.Join(m.Dir, weightsFiles[at]), nil
}

// Files downloads the files that match some patterns, and returns the names of those that are then in Dir, also after an error.
func (m *Model) Files(ctx context.Context, patterns ...string) (names []string, err error) {
	for _, pattern := range patterns {
		if m.repo != nil && m.GGUF == "" {
			for name := range m.repo.files {
				if ok, _ := path.Match(pattern, name); ok && err == nil {
					err = m.repo.fetch(ctx, name)
				}
			}
		}
		found, _ := fs.Glob(os.DirFS(m.Dir), pattern) // the patterns are valid
		names = append(names, found...)
	}
	return names, err
}

// Absent returns nil if the model is known to lack a file that is not in Dir. Python caches only the files that one program has read, so
// without the Hub's file list, a missing file may be one that changes the model.
func (m *Model) Absent(name string) error {
	if r := m.repo; r != nil && m.GGUF == "" && r.unlisted != nil && !exists(filepath.Join(r.dir, ".no_exist", r.commit, name)) {
		return fmt.Errorf("the cache does not tell whether the model has the file %s (run the command once with access to the Hub): %w", name, r.unlisted)
	}
	return nil
}

// has reports whether a file is in the directory, or can be downloaded to it.
func (m *Model) has(name string) bool {
	return exists(filepath.Join(m.Dir, name)) || m.repo != nil && m.repo.lists(name)
}

// open selects the commit of a revision and downloads its settings.
func (r *repository) open(ctx context.Context, revision string) error {
	if err := r.resolve(ctx, revision); err != nil {
		return err
	}
	if r.unlisted = r.list(ctx); r.unlisted != nil {
		if ctx.Err() == nil && (exists(r.snapshot(configFile)) || exists(r.snapshot(adapterFile))) {
			return nil // see Model.Absent
		}
		return r.unlisted
	}
	if !r.lists(configFile) || !slices.ContainsFunc(weightsFiles, r.lists) {
		if names := modelsAmong(slices.Collect(maps.Keys(r.files))); len(names) > 0 {
			return r.errChooseGGUF(names)
		}
	}
	if !r.lists(configFile) && !r.lists(adapterFile) {
		return fmt.Errorf("the repository has no %s; expected a model for Transformers, Sentence Transformers or timm", configFile)
	}
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		needed := func(pattern string) bool { ok, _ := path.Match(pattern, name); return ok } // the patterns are valid
		copied := slices.Contains(copiedFiles, name) || name == "vocab.txt" && r.lists("tokenizer.json")
		if copied || slices.ContainsFunc(settingsFiles, needed) {
			if err := r.fetch(ctx, name); err != nil && (!copied || ctx.Err() != nil) {
				return err
			}
		}
	}
	return nil
}

// fetchWeights downloads a weights file, or an index and its shards.
func (r *repository) fetchWeights(ctx context.Context, name string) error {
	if err := r.fetch(ctx, name); err != nil || path.Ext(name) != ".json" {
		return err
	}
	shards, err := shardsOf(r.snapshot(name))
	if err != nil {
		return err
	}
	for _, shard := range shards {
		if err := r.fetch(ctx, shard); err != nil {
			return err
		}
	}
	return nil
}

// shardsOf returns the sorted names of the files that an index lists.
func shardsOf(path string) ([]string, error) {
	index, err := files.ReadJSON[struct {
		Shards map[string]string `json:"weight_map"`
	}](path)
	return slices.Compact(slices.Sorted(maps.Values(index.Shards))), err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
