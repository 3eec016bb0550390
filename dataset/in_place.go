package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// This file presents a table that package parts reads in place as a Dataset.

// manifestTable describes a table that is read in place. A node needs nothing else to read it from its peers.
type manifestTable struct {
	parts.Binding
	Info    Info         `json:"info"`
	Classes []int        `json:"classes,omitempty"` // rows of each class in the sample
	Splits  parts.Splits `json:"splits"`
	Order   parts.Order  `json:"order,omitempty"`
}

// inPlace is the training set or the test set of such a table.
type inPlace struct {
	rows     *parts.Rows
	manifest *manifest
	width    int // length of x
	digest   [sha256.Size]byte
	release  func() error // of this split; the last call closes the set
}

// openInPlace returns the splits of a table. It completes from, which says where the rows come from and where they are
// cached. inUse is closed with the datasets, and may be nil.
func (c *CSV) openInPlace(m *manifest, from parts.Config, env Env, inUse io.Closer) (train, test Dataset, err error) {
	t, info := m.Table, m.Table.Info
	if err := t.validate(); err != nil {
		return nil, nil, err
	}
	coded, err := json.Marshal([]any{m.Spec, info})
	if err != nil {
		return nil, nil, err
	}
	content := sha256.Sum256(fmt.Appendf(nil, "dlnode in place 1\n%x\n%s", t.Fingerprint(), coded))
	key := content
	if from.Table != nil {
		key = sha256.Sum256(fmt.Appendf(content[:], "%x", from.Table.Version()))
	}
	options := c.options(env)
	options.Given.Features = info.Preprocess.Table
	from.Binding, from.Splits, from.Order, from.Log = &t.Binding, t.Splits, t.Order, env.Log
	from.Coding = parts.Coding{
		Options: options, Targets: func() []tabular.GivenTarget { return evaluatedTargets(info) },
		Target: info.Target, Skip: c.OnBroken == "skip", Key: hex.EncodeToString(key[:8]),
	}
	set, err := parts.NewSet(from)
	if err != nil {
		return nil, nil, err
	}
	splitOf := func(name string, rows *parts.Rows) Dataset {
		digest := sha256.Sum256(fmt.Appendf(nil, "%x %s %v", content, name, t.Splits))
		return &inPlace{rows: rows, manifest: m, width: info.InputLen(), digest: digest, release: set.Hold(inUse)}
	}
	train = splitOf("train", set.Train)
	if set.Test != nil {
		test = splitOf("test", set.Test)
	}
	return train, test, nil
}

// validate checks a description that was read from a file or from another node.
func (t *manifestTable) validate() error {
	steps := t.Info.Preprocess
	if steps == nil || steps.Table == nil || len(steps.Table.Pictures) > 0 {
		return errors.New("the samples are not rows of a table without images")
	}
	isFraction := func(f float64) bool { return f >= 0 && f < 1 }
	if !isFraction(t.Splits.Test) || !isFraction(t.Splits.Validation) {
		return fmt.Errorf("the splits %v are not fractions", t.Splits)
	}
	return errors.Join(t.Info.validate(), t.Info.checkSteps(steps))
}

// inPlaceFromPeers is fromPeers for a table that the other nodes read in place.
func inPlaceFromPeers(ctx context.Context, m *manifest, spec Spec, env Env) (train, test Dataset, err error) {
	c, ok := spec.(*CSV)
	if !ok {
		return nil, nil, fmt.Errorf("%s data is not read in place", diag.DataName(spec.Kind()))
	}
	from := parts.Config{Peers: env.Peers, CacheDir: env.keptRows(), CacheBytes: env.KeepBytes}
	if env.TableAt == "" {
		return c.openInPlace(m, from, env, nil)
	}
	if env.Parts, err = json.Marshal(m.Table.Binding); err != nil {
		return nil, nil, err
	}
	located := c.Table
	located.Path = env.TableAt
	o, err := located.partsOptions(env, "")
	if err == nil {
		from.Table, err = parts.Await(ctx, o)
	}
	if err != nil {
		return nil, nil, err
	}
	return c.openInPlace(m, from, env, nil)
}

// keptRows returns the directory of the row groups in a size-limited cache.
func (e Env) keptRows() string { return filepath.Join(e.KeepDir, "rows") }

func (d *inPlace) Len() int                       { return d.rows.Len() }
func (d *inPlace) Info() Info                     { return d.manifest.Table.Info }
func (d *inPlace) ID(i int) uint64                { return d.rows.ID(i) }
func (d *inPlace) Fingerprint() [sha256.Size]byte { return d.digest }

func (d *inPlace) Read(i int, x, y []float32) (uint64, error) {
	return d.readContext(context.Background(), i, x, y)
}

func (d *inPlace) readContext(ctx context.Context, i int, x, y []float32) (uint64, error) {
	if info := &d.manifest.Table.Info; i < 0 || i >= d.Len() || len(x) != d.width || len(y) != info.Target {
		checkRead(*info, d.width, d.Len(), i, x, y)
	}
	return d.rows.Read(ctx, i, x, y)
}

// InPlace implements [parts.View].
func (d *inPlace) InPlace(i int) (*parts.Rows, int) { return d.rows, i }

// InPlace implements [parts.View].
func (v *view) InPlace(i int) (*parts.Rows, int) { return placeInRows(v.base, v.lo+i) }

// InPlace implements [parts.View].
func (s *subset) InPlace(i int) (*parts.Rows, int) { return placeInRows(s.base, s.indices[i]) }

func placeInRows(d Dataset, i int) (*parts.Rows, int) {
	if v, ok := d.(parts.View); ok {
		return v.InPlace(i)
	}
	return nil, 0
}

// inPlaceBelow returns the table that d is a view of, or nil.
func inPlaceBelow(d Dataset) *inPlace {
	t, _ := wholeOf(d).(*inPlace)
	return t
}

// keysOf is [KeysOf] for a view of d.
func (d *inPlace) keysOf(view Dataset) RecordKeys {
	keys := make([]record.Key, view.Len())
	for i := range keys {
		_, at := placeInRows(view, i)
		keys[i] = d.rows.Key(at)
	}
	return RecordKeys{Scheme: parts.Scheme, Keys: keys}
}

// estimateClasses scales the numbers of rows of each class in the sample to n rows.
func (d *inPlace) estimateClasses(n int) []int {
	counts, sampled := slices.Clone(d.manifest.Table.Classes), 0
	for _, count := range counts {
		sampled += count
	}
	for class, count := range counts {
		counts[class] = int(math.Round(float64(count) / float64(max(1, sampled)) * float64(n)))
	}
	return counts
}
