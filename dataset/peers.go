package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/dataset/pack"
)

// Source serves the data of another node: a [Share], or a client of one.
type Source = pack.Source

// Share serves a dataset to other nodes, as these files:
//
//	dataset.json        the manifest, as in a packed dataset
//	INDEX/index.json    and the other files of a pack, under the SHA-256 of its index
//
// For a packed dataset it serves the blocks that this node has. For any other dataset it generates the blocks that [Pack] would
// write on demand; they are identical on every node that has the data.
type Share struct {
	manifest *manifest
	text     []byte
	parts    map[string]pack.Source // by the SHA-256 of the index
	index    *pack.Index            // of the training set
}

// NewShare returns a Share for an open dataset. test may be nil. Unless the dataset is packed, it reads all samples to compute the
// checksums.
func NewShare(ctx context.Context, spec Spec, train, test Dataset) (*Share, error) {
	fields, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}
	train = baseOf(train)
	s := &Share{
		manifest: &manifest{Version: manifestVersion, Kind: spec.Kind(), Spec: fields},
		parts:    map[string]pack.Source{},
	}
	s.manifest.describe(train)
	if s.manifest.Train, s.index, err = s.add(ctx, train); err != nil {
		return nil, err
	}
	if test != nil {
		p, _, err := s.add(ctx, baseOf(test))
		if err != nil {
			return nil, err
		}
		s.manifest.Test = &p
	}
	s.text, err = json.Marshal(s.manifest)
	return s, err
}

func (s *Share) add(ctx context.Context, d Dataset) (manifestPart, *pack.Index, error) {
	if p, ok := d.(*packed); ok {
		s.parts[p.r.Sum().String()] = p.r
		return manifestPart{p.r.Sum(), p.digest, p.counts}, p.r.Index(), nil
	}
	v, err := virtual(ctx, d)
	if err != nil {
		return manifestPart{}, nil, fmt.Errorf("dataset %s: %w", d.Info().Name, err)
	}
	s.parts[v.Sum().String()] = v
	return manifestPart{Index: v.Sum(), Fingerprint: d.Fingerprint()}, v.Index(), nil
}

// virtual returns the pack that Pack would write for d.
func virtual(ctx context.Context, d Dataset) (*pack.Virtual, error) {
	m := metaOf(d)
	payload, err := m.payload()
	if err != nil {
		return nil, err
	}
	meta, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	ids := make([]uint64, d.Len())
	for i := range ids {
		ids[i] = d.ID(i)
	}
	return pack.NewVirtual(ctx, pack.Layout{Payload: payload}, pack.Records{
		IDs: ids, Weights: weightsOf(d), Payload: payloads(d), Meta: meta,
	})
}

// payloads returns a function that encodes a sample as a record.
func payloads(d Dataset) func(i int, dst []byte) error {
	if d, ok := d.(*byteImages); ok {
		return func(i int, dst []byte) error {
			copy(appendFloats(dst[:0], float32(d.labels[i]))[4:len(dst)], d.pixels[i*d.width:(i+1)*d.width])
			return nil
		}
	}
	type sample struct{ x, y []float32 }
	info := d.Info()
	pool := sync.Pool{New: func() any {
		return &sample{make([]float32, info.InputLen()), make([]float32, info.Target)}
	}}
	return func(i int, dst []byte) error {
		s := pool.Get().(*sample)
		defer pool.Put(s)
		id, err := d.Read(i, s.x, s.y)
		if err == nil && id != d.ID(i) {
			err = fmt.Errorf("sample %d has id %d, but the index lists id %d", i, id, d.ID(i))
		}
		appendFloats(appendFloats(dst[:0], s.y...), s.x...)
		return err
	}
}

// String names the source in errors.
func (s *Share) String() string { return "this node's data" }

// Whole implements pack.Source.
func (s *Share) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) ([]byte, error) {
	if name == manifestName {
		return s.text, check(s.text)
	}
	part, file, err := s.part(name)
	if err != nil {
		return nil, err
	}
	return part.Whole(ctx, file, limit, check)
}

// Part implements pack.Source.
func (s *Share) Part(ctx context.Context, name string, off int64, dst []byte, check func(int) error) (int, error) {
	part, file, err := s.part(name)
	if err != nil {
		return 0, err
	}
	return part.Part(ctx, file, off, dst, check)
}

func (s *Share) part(name string) (part pack.Source, file string, err error) {
	index, file, _ := strings.Cut(name, "/")
	if part = s.parts[index]; part == nil {
		return nil, "", fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	return part, file, nil
}

// OpenPeers is like [Open] with Env.Peers, but accepts a spec without paths, such as that of a canonical job. It reads nothing except
// from env.Peers and env.KeepDir.
func OpenPeers(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	if train, test, err = fromPeers(ctx, spec, env); err != nil {
		return nil, nil, fmt.Errorf("dataset %s: %w", spec.Kind(), err)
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
	text, err := os.ReadFile(path)
	if err != nil || ours(text) != nil {
		if text, err = env.Peers.Whole(ctx, manifestName, maxManifestBytes, ours); err != nil {
			return nil, nil, fmt.Errorf("%v: %s: %w", env.Peers, manifestName, err)
		}
	}
	if train, test, err = openRemote(ctx, env, env.Peers, text, func(_ string, p manifestPart) string { return p.Index.String() }); err != nil {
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
	text, err := os.ReadFile(filepath.Join(dir, manifestName))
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
func ForgetPeers(dir string) error { return os.Remove(filepath.Join(dir, manifestName)) }
