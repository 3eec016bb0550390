package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Source serves the data of another node: a [Share], or a client of one.
type Source = pack.Source

// Share serves a dataset to other nodes, as these files:
//
//	dataset.json        the manifest, as in a packed dataset
//	records.bin         likewise
//	INDEX/index.json    and the other files of a pack, under the SHA-256 of its index
//
// For a packed dataset it serves the blocks that this node has. For any other dataset it generates the blocks that [Pack] would
// write on demand; they are identical on every node that has the data. For a table that is read in place, it serves
// the records of row groups instead of packs.
type Share struct {
	manifest *manifest
	text     []byte
	original *manifest              // of the dataset, which locates its keys
	parts    map[string]pack.Source // by the SHA-256 of the index
	table    *parts.Set             // in place of parts, for a table that is read in place
}

// NewShare returns a Share for an open dataset. test may be nil. Unless the dataset is packed or from [Arrays], it
// reads all samples to compute the checksums.
func NewShare(ctx context.Context, spec Spec, train, test Dataset) (*Share, error) {
	if t := inPlaceBelow(train); t != nil {
		text, err := json.Marshal(t.manifest)
		return &Share{manifest: t.manifest, text: text, original: t.manifest, table: t.rows.Set}, err
	}
	m, err := newManifest(spec)
	if err != nil {
		return nil, err
	}
	m.describe(baseOf(train))
	s := &Share{manifest: m, original: manifestOf(train), parts: map[string]pack.Source{}}
	for i, d := range splits(train, test) {
		p, err := s.add(ctx, baseOf(d))
		if err != nil {
			return nil, fmt.Errorf("dataset %s: %w", diag.DataName(d.Info().Name), err)
		}
		m.add(i, p)
	}
	s.text, err = json.Marshal(m)
	return s, err
}

// add serves the pack that Pack would write for d.
func (s *Share) add(ctx context.Context, d Dataset) (manifestPart, error) {
	if p, ok := d.(*packed); ok {
		s.parts[p.r.Sum().String()] = p.r
		return manifestPart{p.r.Sum(), p.digest, p.counts}, nil
	}
	if a, ok := d.(*arraySamples); ok {
		s.parts[a.pack.Sum().String()] = a.pack
		return manifestPart{Index: a.pack.Sum(), Fingerprint: a.digest}, nil
	}
	meta, records := packedForm(d)
	size, err := meta.payload()
	if err == nil {
		records.Meta, err = json.Marshal(meta)
	}
	if err != nil {
		return manifestPart{}, err
	}
	v, err := pack.NewVirtual(ctx, pack.Layout{Payload: size}, records)
	if err != nil {
		return manifestPart{}, err
	}
	s.parts[v.Sum().String()] = v
	return manifestPart{Index: v.Sum(), Fingerprint: d.Fingerprint()}, nil
}

// String names the source in errors.
func (s *Share) String() string { return "this node's data" }

// Whole implements pack.Source.
func (s *Share) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) ([]byte, error) {
	if name == manifestName {
		return s.text, check(s.text)
	}
	if name == keysName {
		keys, err := s.original.readKeys(ctx)
		if err != nil {
			return nil, err
		}
		return keys, check(keys)
	}
	part, file, err := s.part(name)
	if err != nil {
		return nil, err
	}
	return part.Whole(ctx, file, limit, check)
}

// Part implements pack.Source.
func (s *Share) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	if s.table != nil {
		if err := s.table.Answer(ctx, name, off, dst); err != nil {
			return 0, err
		}
		return len(dst), check(len(dst))
	}
	part, file, err := s.part(name)
	if err != nil {
		return 0, err
	}
	return part.Part(context.WithValue(ctx, servedKey{}, true), file, off, dst, check)
}

func (s *Share) part(name string) (part pack.Source, file string, err error) {
	index, file, _ := strings.Cut(name, "/")
	if part = s.parts[index]; part == nil {
		return nil, "", fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	return part, file, nil
}

// OpenPeers is like [Open] with Env.Peers, but accepts a spec without paths, such as that of a canonical job. It reads nothing except
// from env.Peers, env.KeepDir and env.TableAt.
func OpenPeers(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	if train, test, err = fromPeers(ctx, spec, env); err != nil {
		return nil, nil, fmt.Errorf("dataset %s: %w", diag.DataName(spec.Kind()), err)
	}
	return train, test, nil
}

// fromPeers opens the dataset of other nodes, whose spec must be the same except for paths. It reuses the manifest from an earlier
// start if there is one, since a restarted node may come up before its peers.
func fromPeers(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	if env.KeepDir == "" || env.KeepBytes == 0 {
		return nil, nil, errors.New("reading data from peers requires KeepDir and KeepBytes")
	}
	path := filepath.Join(env.KeepDir, manifestName)
	ours := func(text []byte) error { return describes(text, spec) }
	text, err := files.ReadStored(path, maxManifestBytes)
	if err != nil || ours(text) != nil {
		if text, err = env.Peers.Whole(ctx, manifestName, maxManifestBytes, ours); err != nil {
			return nil, nil, fmt.Errorf("%v: %s: %w", env.Peers, manifestName, err)
		}
	}
	if m, _ := decodeManifest(text); m.Table != nil { // ours has decoded it
		train, test, err = inPlaceFromPeers(ctx, m, spec, env)
	} else {
		byIndex := func(_ string, p manifestPart) string { return p.Index.String() }
		train, test, err = openRemote(ctx, env, env.Peers, nil, text, byIndex)
	}
	if err != nil {
		return nil, nil, err
	}
	if err := pack.ReplaceFile(path, text); err != nil {
		return nil, nil, errors.Join(err, Close(train, test))
	}
	return train, test, nil
}

// KeptFromPeers reports whether dir has a cached manifest for the spec, so that the dataset can be opened before any peer is
// running.
func KeptFromPeers(dir string, spec Spec) bool {
	text, err := files.ReadStored(filepath.Join(dir, manifestName), maxManifestBytes)
	return err == nil && describes(text, spec) == nil
}

// describes returns an error unless text is a manifest of the spec's data.
func describes(text []byte, spec Spec) error {
	s, err := decodeManifest(text)
	if err != nil {
		return err
	}
	return s.sameAs(spec)
}

// ForgetPeers deletes the manifest that [Open] cached in dir when it read from Env.Peers.
func ForgetPeers(dir string) error { return files.Remove(filepath.Join(dir, manifestName)) }
