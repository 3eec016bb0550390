package dataset

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// cacheLayout is part of the cache key. It changes when the entries of earlier releases lack something.
const cacheLayout = 5

// decodeOnce opens the packed form of a dataset in the cache. The cache key is derived from the digest of the source files and the
// fields of the spec. On a cache miss, decode writes the dataset, which replaces those of other versions of the files.
func decodeOnce(env Env, spec Spec, sources [sha256.Size]byte, read source.Versions, decode func(*setWriter) error) (train, test Dataset, err error) {
	fields, err := json.Marshal(spec)
	if err != nil {
		return nil, nil, err
	}
	root, err := env.decodedDir()
	if err != nil {
		return nil, nil, err
	}
	if err := files.SweepDir(root); err != nil {
		env.log().Warn("cannot remove the temporary files of a killed process", "error", err)
	}
	dir := cacheKey{decoded: root, spec: spec, fields: fields, sources: sources}.find(env)
	if train, test, err = openSet(dir); err == nil || unreadable(err) {
		return train, test, err
	}
	if _, statErr := os.Lstat(dir); statErr == nil && !errors.Is(err, files.ErrLocked) {
		env.log().Warn("a cached dataset is corrupt; decoding it again", "error", err)
		if err := files.RemoveAll(dir); err != nil {
			return nil, nil, err
		}
	}
	err = writeSet(spec, dir, files.Private, "decoding", env, func(w *setWriter) error {
		w.numerics, w.fitted = numerics.Of(env.Numerics), env.Fitted
		env.markCache(root)
		if err := decode(w); err != nil {
			return err
		}
		return files.WriteIndentedJSON(filepath.Join(w.dir, decoded.SourcesName), read, " ")
	})
	if err != nil && !errors.Is(err, fs.ErrExist) { // another process has decoded it in the meantime
		return nil, nil, err
	}
	if train, test, err = openSet(dir); err != nil {
		return nil, nil, err
	}
	if err := removeOutdated(root, read); err != nil {
		env.log().Warn("cannot remove outdated data from the cache", "error", err)
	}
	return train, test, nil
}

// markCache marks the directory above that of the decoded data, so that it is not taken for samples.
func (e Env) markCache(root string) {
	if err := os.WriteFile(filepath.Join(filepath.Dir(root), artifact.CacheMarker), nil, 0o666); err != nil {
		e.log().Debug("cannot mark the cache directory", "error", err) // it may belong to another user
	}
}

// A cacheKey holds what identifies decoded data, apart from the settings of an [Env].
type cacheKey struct {
	decoded string // the directory of all decoded data
	spec    Spec
	fields  []byte // the spec as JSON
	sources [sha256.Size]byte
}

// dir returns the directory to which the data is decoded with the settings of env.
func (k cacheKey) dir(env Env) string {
	losses := ""
	if followsLoss(k.spec, env.Numerics) && !numerics.PlainColumns.In(env.Numerics) {
		losses = "\ntarget " + env.Target
		if env.Targets != nil { // they replace Target
			losses = fmt.Sprint("\ntargets ", env.Targets)
		}
	}
	key := sha256.Sum256(fmt.Appendf(nil, "dlnode decoded %d.%d\n%s\n%s%s%s\n%x",
		cacheLayout, numerics.Decoder(env.Numerics), k.spec.Kind(), k.fields, losses, env.Fitted.Encode(), k.sources))
	return files.CacheEntry(filepath.Join(k.decoded, k.spec.Kind()+"-"+hex.EncodeToString(key[:12])))
}

// find is like dir, but prefers data that was decoded with fewer settings, if these settings would not change it.
func (k cacheKey) find(env Env) string {
	if env.Fitted != nil { // the model may have been trained on this data
		unfitted := env
		unfitted.Fitted = nil
		sameInputs := func(info Info) bool {
			return bytes.Equal(PreprocessingOf(info).WithoutLabels().Encode(), env.Fitted.Encode())
		}
		if dir := k.find(unfitted); cachedAnd(dir, sameInputs) {
			return dir
		}
	}
	if env.Target != "" && env.Targets == nil && followsLoss(k.spec, env.Numerics) { // the job may come from this data
		inferring := env
		inferring.Target = ""
		if dir := k.dir(inferring); cachedAnd(dir, func(info Info) bool { return info.targetType() == env.Target }) {
			return dir
		}
	}
	return k.dir(env)
}

// cachedAnd reports whether dir contains a dataset whose samples pass a test.
func cachedAnd(dir string, passes func(Info) bool) bool {
	train, test, err := openSet(dir)
	if err != nil {
		return false
	}
	defer Close(train, test) // only read from
	return passes(train.Info())
}

// targetType returns the [Env.Target] that suits the labels of a table, or "" if they need several outputs.
func (i Info) targetType() string {
	switch {
	case len(i.Labels) > 0:
		return ""
	case i.Classes > 0 || i.Preprocess.MultiLabel():
		return "class"
	}
	return "number"
}

// followsLoss reports whether the loss of the job decides if a target of the spec is a number or a class.
func followsLoss(spec Spec, version int) bool {
	follows := descriptorOf(spec).followsLoss
	return follows != nil && follows(version)
}

// unreadable reports whether the operating system failed to read a file, for example for lack of permission. Such data is kept,
// whereas corrupt data is decoded again.
func unreadable(err error) bool {
	return errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF)
}

// A size-limited cache reserves 1/testShare for the test set, which training does not read.
const testShare = 16

// keep returns where the downloaded blocks of each split are cached. A size-limited cache belongs to one process and one dataset,
// so the blocks of other datasets are removed.
func (e Env) keep(s *manifest) (func(manifestPart) pack.Keep, error) {
	warn := func(err error) { e.log().Warn("cannot cache downloaded data", "error", err) }
	if e.KeepBytes == 0 {
		cache, err := e.cache()
		return func(p manifestPart) pack.Keep {
			return pack.Keep{Dir: files.CacheEntry(filepath.Join(cache, "remote", p.Index.String()[:24]))}
		}, err
	}
	if e.KeepDir == "" {
		return nil, errors.New("a size-limited cache requires its own directory")
	}
	names, train, test := []string{keptName(s.Train)}, e.KeepBytes, int64(0)
	if s.Test != nil {
		test = train / testShare
		train -= test
		names = append(names, keptName(*s.Test))
	}
	if err := cmp.Or(os.MkdirAll(e.KeepDir, 0o700), keepOnly(e.KeepDir, names)); err != nil {
		return nil, err
	}
	return func(p manifestPart) pack.Keep {
		k := pack.Keep{Dir: filepath.Join(e.KeepDir, keptName(p)), Bytes: train, Warn: warn}
		if s.Test != nil && p.Index == s.Test.Index {
			k.Bytes = test
		}
		return k
	}, nil
}

// keptName returns the directory of a split in a size-limited cache.
func keptName(p manifestPart) string { return "pack-" + p.Index.String()[:24] }

// keepOnly removes the directories of all other splits.
func keepOnly(dir string, names []string) error {
	all, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range all {
		if !strings.HasPrefix(e.Name(), "pack-") || len(e.Name()) != len(names[0]) || slices.Contains(names, e.Name()) {
			continue
		}
		if err := files.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return fmt.Errorf("freeing cache space: %w", err)
		}
	}
	return nil
}
