package dataset

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// keysName is the file of a packed dataset that holds the key of each record, indexed by sample ID.
const keysName = "records.bin"

// manifestKeys describes that file.
type manifestKeys struct {
	Scheme record.Scheme `json:"scheme"`
	Files  []string      `json:"files,omitempty"` // as in record.List
	Bytes  int64         `json:"bytes"`
	Sum    pack.Sum      `json:"sum"`
	record.Layout
}

// writeKeys stores the keys of the records, which are indexed by sample ID.
func (w *setWriter) writeKeys(all record.List) error {
	content, layout := record.Encode(all)
	w.manifest.Keys = &manifestKeys{all.Scheme, all.Files, int64(len(content)), sha256.Sum256(content), layout}
	return files.Replace(filepath.Join(w.dir, keysName), content)
}

// copyKeys stores the keys of a packed training set, if it has any.
func (w *setWriter) copyKeys(ctx context.Context, train Dataset) error {
	content, err := manifestOf(train).readKeys(ctx)
	if err != nil || content == nil {
		return err
	}
	return files.Replace(filepath.Join(w.dir, keysName), content)
}

// readKeys returns the verified content of the file of keys, or nil if there is none. That of a remote dataset is downloaded when it is
// first needed, and kept with its blocks.
func (m *manifest) readKeys(ctx context.Context) ([]byte, error) {
	if m.Keys == nil {
		return nil, nil
	}
	path := filepath.Join(m.dir, keysName)
	check := func(content []byte) error {
		if sha256.Sum256(content) != m.Keys.Sum {
			return fmt.Errorf("%s is corrupt: it does not have the checksum in %s", path, manifestName)
		}
		return nil
	}
	content, err := files.ReadRegular(path, m.Keys.Bytes)
	if err == nil {
		err = check(content)
	}
	if err == nil || m.remote == nil {
		return content, err
	}
	if content, err = m.remote.Whole(ctx, keysName, m.Keys.Bytes, check); err != nil {
		return nil, fmt.Errorf("%v: %s: %w", m.remote, keysName, err)
	}
	return content, files.Replace(path, content)
}

// KeysOf returns the keys of a training set, a test set, or a part of one.
//
// Tables, chats, folders and arrays have records. The keys of other data, such as the windows of a corpus, are only the sample IDs, so their
// scheme includes the fingerprint of all samples.
func KeysOf(ctx context.Context, d Dataset) (record.List, error) {
	if t := inPlaceBelow(d); t != nil {
		return t.samplesOf(d).Keys(), nil
	}
	p := packedBelow(wholeOf(d))
	if p == nil || p.set.Keys == nil {
		keys, all := make([]record.Key, d.Len()), wholeOf(d).Fingerprint()
		first := record.OfBytes(all[:])
		for i := range keys {
			keys[i] = first + record.Key(d.ID(i))
		}
		return record.List{Scheme: record.Scheme(fmt.Sprintf("%s: %x", d.Info().Name, all[:8])), Keys: keys}, nil
	}
	content, err := p.set.readKeys(ctx)
	if err != nil {
		return record.List{}, err
	}
	list, err := record.Decode(content, p.set.Keys.Layout)
	if err == nil {
		list.Scheme, list.Files = p.set.Keys.Scheme, p.set.Keys.Files
		list, err = record.Select(list, d.Len(), d.ID)
	}
	if err != nil {
		return record.List{}, fmt.Errorf("%s: %w", keysName, err)
	}
	return list, nil
}
