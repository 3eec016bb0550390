package checkpoint_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
)

// FuzzStored changes the manifest, the trained tensors and the shared base of a stored checkpoint. It then corrects the
// hashes that link them, which would otherwise reject every change.
func FuzzStored(f *testing.F) {
	snap := withBase(7)
	blocks := checkpoint.Tensor{Name: "blocks", Shape: []int{32}}.With(floats.Make("Q5_0", 32))
	snap.Model, snap.Frozen[blocks.Name] = append(snap.Model, blocks), true
	snap.BaseIndex, snap.Intermediate = indexOf(snap), true
	digest := checkpoint.Hash(snap.BaseIndex.Digest()).String()

	stored := func(t testing.TB) (d *memfs.Disk, pathTo func(name string) string) {
		d = newDisk()
		save(t, open(t, d.Process()), snap)
		paths := d.Paths()
		return d, func(name string) string {
			return paths[slices.IndexFunc(paths, func(path string) bool { return filepath.Base(path) == name })]
		}
	}
	d, pathTo := stored(f)
	manifestPath, trainedPath := pathTo("manifest.json"), pathTo("trained.safetensors")
	basePath := pathTo("frozen.safetensors")
	manifest, manifestErr := d.ReadFile(manifestPath)
	trained, trainedErr := d.ReadFile(trainedPath)
	base, baseErr := d.ReadFile(basePath)
	if err := errors.Join(manifestErr, trainedErr, baseErr); err != nil {
		f.Fatal(err)
	}
	f.Add(manifest, trained, base)

	load := func(t testing.TB, manifest, trained, base []byte) error {
		d, _ := stored(t)
		err := d.WriteFile(basePath, base)
		if index, invalid := pieces.Read(bytes.NewReader(base), int64(len(base))); invalid == nil {
			if changed := checkpoint.Hash(index.Digest()).String(); changed != digest {
				trained = bytes.ReplaceAll(trained, []byte(digest), []byte(changed))
				baseDir := filepath.Dir(basePath)
				err = errors.Join(err, d.Process().Rename(baseDir, strings.ReplaceAll(baseDir, digest, changed)))
			}
		}
		err = errors.Join(err, d.WriteFile(trainedPath, trained), d.WriteFile(manifestPath, sealed(manifest, trained)))
		if err != nil {
			t.Fatal(err)
		}
		store := open(t, d.Process())
		_, err = store.Load(pathOf(snap))
		if corrupt := store.Verify(pathOf(snap)); corrupt != nil && err == nil {
			t.Errorf("a corrupt checkpoint was loaded: %v", corrupt)
		}
		return err
	}
	base = slices.Clone(base)
	base[len(base)-2]++
	if err := load(f, manifest, trained, base); err != nil {
		f.Fatalf("a changed value is rejected: %v", err)
	}
	fuzz.Run(f, func(t *testing.T, manifest, trained, base []byte) {
		_ = load(t, manifest, trained, base) // most inputs are invalid
	})
}

// sealed returns a manifest with the hash of the trained tensors and a matching seal. It leaves invalid JSON as it is.
func sealed(text, trained []byte) []byte {
	var m checkpoint.Manifest
	if json.Unmarshal(text, &m) != nil {
		return text
	}
	for i, file := range m.Files {
		if file.Name == "trained.safetensors" {
			m.Files[i].Size, m.Files[i].SHA256 = int64(len(trained)), sha256.Sum256(trained)
		}
	}
	m.Seal = checkpoint.Hash{}
	m.Seal = sha256.Sum256(m.Encode())
	return m.Encode()
}
