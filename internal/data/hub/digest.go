package hub

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// definingFiles identify a model, together with its weights.
var definingFiles = []string{configFile, "labels.json", "preprocessor_config.json", "tokenizer.json", "tokenizer_config.json", "chat_template.jinja"}

// rememberedSize is the size in bytes from which the cache keeps the SHA-256 of a file.
const rememberedSize = 16 << 20

// Digest identifies the content of the model, whatever its name and its place. It downloads the weights if necessary. Runs and adapters
// store the result, so its definition must not change.
func (m *Model) Digest(ctx context.Context) (string, error) {
	if m.KnownDigest != "" {
		return m.KnownDigest, nil
	}
	paths, err := m.definingPaths(ctx)
	if err != nil {
		return "", err
	}
	all := sha256.New()
	for _, path := range paths {
		sum, err := fileSum(ctx, path, m.cache)
		if files.IgnoreMissing(err) != nil {
			return "", fmt.Errorf("model %s: %w", m.Name, err)
		}
		fmt.Fprintln(all, sum)
	}
	return hex.EncodeToString(all.Sum(nil)), nil
}

// definingPaths returns the files whose content identifies the model. Some may not exist.
func (m *Model) definingPaths(ctx context.Context) (paths []string, err error) {
	if m.GGUF != "" {
		return gguf.Parts(m.GGUF), m.fetchGGUF(ctx)
	}
	weights, err := m.Weights(ctx)
	if err != nil {
		return nil, err
	}
	names := []string{filepath.Base(weights)}
	if filepath.Ext(weights) == ".json" {
		if names, err = shardsOf(weights); err != nil {
			return nil, err
		}
	}
	for _, name := range append(names, definingFiles...) {
		if err := files.Root(m.Dir).CheckFile(name); err != nil {
			return nil, fmt.Errorf("model %s: %w", m.Name, err)
		}
		paths = append(paths, filepath.Join(m.Dir, name))
	}
	return paths, nil
}

// fileSum returns the SHA-256 of a file. A large file is read at most once: a download from the Hub or of Ollama is
// named by its SHA-256, and the hash of any other file is kept in dlnode's cache for as long as its size and its time
// stay the same.
func fileSum(ctx context.Context, path, cache string) (string, error) {
	const digits = 2 * sha256.Size
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return "", err
	case !info.Mode().IsRegular():
		return "", fmt.Errorf("%s is not a regular file", path)
	case info.Size() < rememberedSize:
		return readSum(ctx, path)
	}
	if blob, err := os.Readlink(path); err == nil && filepath.Base(filepath.Dir(blob)) == "blobs" && len(filepath.Base(blob)) == digits {
		return filepath.Base(blob), nil
	}
	if blob := ollamaDigest.FindStringSubmatch(filepath.Base(path)); blob != nil && filepath.Base(filepath.Dir(path)) == "blobs" {
		return blob[1], nil
	}
	if path, err = files.Resolve(path); err != nil { // all files of Nix have one time, and a link to them may change
		return "", err
	}
	if cache == "" {
		if cache, err = dataset.DefaultCacheDir(); err != nil {
			return readSum(ctx, path)
		}
	}
	key := sha256.Sum256(fmt.Appendln(nil, path, info.Size(), info.ModTime().UnixNano()))
	memo := filepath.Join(cache, "digests", hex.EncodeToString(key[:16]))
	if sum, err := files.ReadStored(memo, digits); err == nil && len(sum) == digits {
		return string(sum), nil
	}
	sum, err := readSum(ctx, path)
	if err == nil {
		_ = files.Write(memo, strings.NewReader(sum)) // with a read-only cache, the next call reads the file again
	}
	return sum, err
}

func readSum(ctx context.Context, path string) (string, error) {
	f, err := files.OpenRegular(path)
	if err != nil {
		return "", err
	}
	defer f.Close() // read-only
	h := sha256.New()
	for {
		_, err := io.CopyN(h, f, 16<<20) // between two looks at ctx
		if err == io.EOF {
			return hex.EncodeToString(h.Sum(nil)), nil
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return "", err
		}
	}
}
