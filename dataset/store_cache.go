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

	"github.com/dlnode/dlnode/dataset/pack"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/artifact"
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
	if followsLoss(spec, env.Numerics) && !numerics.PlainColumns.In(env.Numerics) {
		fields = fmt.Append(fields, "\ntarget ", env.Target)
		if env.Targets != nil {
			fields = fmt.Append(fields, "\ntargets ", env.Targets)
		}
	}
	decoded, err := env.decodedDir()
	if err != nil {
		return nil, nil, err
	}
	if err := files.SweepDir(decoded); err != nil {
		env.log().Warn("cannot remove the temporary files of a killed process", "error", err)
	}
	dirOf := func(fitted *Preprocessing) string {
		key := sha256.Sum256(fmt.Appendf(nil, "dlnode decoded %d.%d\n%s\n%s%s\n%x",
			cacheLayout, numerics.Decoder(env.Numerics), spec.Kind(), fields, fitted.Encode(), sources))
		return filepath.Join(decoded, spec.Kind()+"-"+hex.EncodeToString(key[:12]))
	}
	dir := dirOf(env.Fitted)
	if env.Fitted != nil && hasInputs(dirOf(nil), env.Fitted) { // the model was trained on this data, so a second copy would be the same
		dir = dirOf(nil)
	}
	if train, test, err = openSet(dir); err == nil || unreadable(err) {
		return train, test, err
	}
	if _, statErr := os.Lstat(dir); statErr == nil && !errors.Is(err, files.ErrLocked) {
		env.log().Warn("a cached dataset is corrupt; decoding it again", "error", err)
		if err := files.RemoveAll(dir); err != nil {
			return nil, nil, err
		}
	}
	err = writeSet(spec, dir, "decoding", env, func(w *setWriter) error {
		w.numerics, w.fitted = numerics.Of(env.Numerics), env.Fitted
		if err := os.WriteFile(filepath.Join(filepath.Dir(decoded), artifact.CacheMarker), nil, 0o666); err != nil {
			env.log().Debug("cannot mark the cache directory", "error", err) // it may belong to another user
		}
		if err := decode(w); err != nil {
			return err
		}
		return files.WriteIndentedJSON(filepath.Join(w.dir, versionsName), read, " ")
	})
	if err != nil && !errors.Is(err, fs.ErrExist) { // another process has decoded it in the meantime
		return nil, nil, err
	}
	if train, test, err = openSet(dir); err != nil {
		return nil, nil, err
	}
	if err := removeOutdated(decoded, read); err != nil {
		env.log().Warn("cannot remove outdated data from the cache", "error", err)
	}
	return train, test, nil
}

// followsLoss reports whether the loss of the job decides if a target of the spec is a number or a class.
func followsLoss(spec Spec, version int) bool {
	follows := descriptorOf(spec).followsLoss
	return follows != nil && follows(version)
}

// hasInputs reports whether dir contains a dataset whose preprocessing, without its labels, is fitted.
func hasInputs(dir string, fitted *Preprocessing) bool {
	train, test, err := openSet(dir)
	if err != nil {
		return false
	}
	defer Close(train, test) // only read from
	return bytes.Equal(PreprocessingOf(train.Info()).WithoutLabels().Encode(), fitted.Encode())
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
			return pack.Keep{Dir: filepath.Join(cache, "remote", p.Index.String()[:24])}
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
