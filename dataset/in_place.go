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
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// This file presents a table that package parts reads in place as a Dataset.

// manifestTable describes a table that is read in place. A node needs nothing else to read it from its peers.
type manifestTable struct {
	boundTable
	Splits parts.Splits `json:"splits"`
	Order  supply.Order `json:"order,omitempty"`

	Inherited bool              `json:"inherited,omitempty"` // the preprocessing is that of an earlier run
	Warned    []tabular.Subject `json:"warned,omitempty"`    // what the notes say of the values in the sample

	evaluated bool // the table is other data for a trained model
	unsampled bool // the fit is from Env.Parts, and was not compared with the sample
}

// boundTable is the content of [Env.Parts]. The state and the run fingerprint cover its JSON, so a new field needs a
// numerics rule.
type boundTable struct {
	parts.Binding
	tableFit
}

// encode returns the value of Env.Parts.
func (t *boundTable) encode() ([]byte, error) {
	if t.Settings != "" {
		return json.Marshal(t)
	}
	bare := t.Binding // as the run fingerprints of numerics 10 cover it
	bare.Parts = slices.Clone(bare.Parts)
	for i := range bare.Parts {
		bare.Parts[i].Content = 0
	}
	return json.Marshal(bare)
}

// tableFit holds what a run needs from the sample of its table.
type tableFit struct {
	Info       Info    `json:"info"`
	Classes    []int   `json:"classes,omitempty"`    // rows of each class in the sample
	Unselected float64 `json:"unselected,omitempty"` // the share of its rows that where leaves out

	// Settings identifies the spec that was fitted. If it is empty, the run does not store the fit.
	Settings string `json:"settings,omitempty"`
}

// inPlace is the training set or the test set of such a table.
type inPlace struct {
	rows     *parts.Rows
	batch    *parts.Batch // has the samples that are about to be read; may be nil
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
		key = sha256.Sum256(fmt.Appendf(content[:], "%x %t", from.Table.Version(), t.evaluated))
	}
	from.Binding, from.Splits, from.Order, from.Log = &t.Binding, t.Splits, t.Order, env.Log
	from.Coding = c.codingOf(t, env)
	from.Coding.Key = hex.EncodeToString(key[:8])
	from.Decoded, _ = env.decodedDir() // without a cache directory, there is nothing to evict
	from.Unselected, from.CheckSample = t.Unselected, t.unsampled
	if from.Bound, err = t.encode(); err != nil {
		return nil, nil, err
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

// codingOf returns how the rows of a table become samples. It sets no key.
func (c *CSV) codingOf(t *manifestTable, env Env) parts.Coding {
	options := c.options(env)
	options.Given.Features, options.Given.Evaluation = t.Info.Preprocess.Table, t.evaluated
	return parts.Coding{
		Options: options, Targets: func() []tabular.GivenTarget { return evaluatedTargets(t.Info) },
		Target: t.Info.Target, Skip: c.OnBroken == "skip", Where: c.Where, Warned: t.Warned,
		Inherited: t.Inherited && c.Periods == nil, // a later night has the fit of the first, and warns as that does
	}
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
	if !isFraction(t.Unselected) {
		return fmt.Errorf("the share of unselected rows, %v, is not a fraction", t.Unselected)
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
		from.Table, err = parts.Open(retry.WithPatience(ctx, env.log()), o) // no user would restart a host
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
	return d.rows.Read(ctx, d.batch, i, x, y)
}

func (d *inPlace) Weights() bool { return d.rows.Set.HasWeights() }

func (d *inPlace) Weight(i int) float32 {
	weight, err := d.rows.Weight(context.Background(), d.batch, i)
	if err != nil { // Read reports it
		return float32(math.NaN())
	}
	return weight
}

// Package supply finds these methods.

func (d *inPlace) Supply() supply.Supply   { return supplyOf(d) }
func (s *slice) Supply() supply.Supply     { return supplyOf(s) }
func (s *subset) Supply() supply.Supply    { return supplyOf(s) }
func (r *relabeled) Supply() supply.Supply { return supplyOf(r) }

func (d *inPlace) NewBatch() (Dataset, supply.Batch)   { return newBatch(d) }
func (s *slice) NewBatch() (Dataset, supply.Batch)     { return newBatch(s) }
func (s *subset) NewBatch() (Dataset, supply.Batch)    { return newBatch(s) }
func (r *relabeled) NewBatch() (Dataset, supply.Batch) { return newBatch(r) }

func supplyOf(d Dataset) supply.Supply {
	if t := inPlaceBelow(d); t != nil {
		return t.samplesOf(d).Supply()
	}
	s := supply.Plain()
	if p := packedBelow(d); p != nil && p.guard != nil {
		s.Cache, s.InBucket = guardedCache{s.Cache, p.guard}, true
	}
	return s
}

func newBatch(d Dataset) (Dataset, supply.Batch) {
	t := inPlaceBelow(d)
	if t == nil {
		return d, supply.PlainBatch()
	}
	batched := *t
	batched.batch = t.samplesOf(d).NewBatch()
	return withWhole(d, &batched), batched.batch
}

// samplesOf returns the samples that a view of d has.
func (d *inPlace) samplesOf(view Dataset) parts.View {
	return parts.View{Rows: d.rows, Len: view.Len(), Index: func(i int) int { return indexInWhole(view, i) }}
}

// inPlaceBelow returns the table that d is a view of, or nil.
func inPlaceBelow(d Dataset) *inPlace {
	t, _ := wholeOf(d).(*inPlace)
	return t
}

// estimateClasses scales the numbers of rows of each class in the sample to the selected ones of n rows.
func (d *inPlace) estimateClasses(n int) []int {
	counts, sampled := slices.Clone(d.manifest.Table.Classes), 0
	for _, count := range counts {
		sampled += count
	}
	selected := float64(n) * (1 - d.manifest.Table.Unselected)
	for class, count := range counts {
		counts[class] = int(math.Round(float64(count) / float64(max(1, sampled)) * selected))
	}
	return counts
}
