package dataset

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// This file opens a table that is read in place, and fits its preprocessing to a sample. The cache has a directory for
// each version of the table:
//
//	sources.json     as for decoded data
//	fit-KEY.json     a manifest with the preprocessing, for each job
//	*.rows, *.held   the row groups of package parts, unless the process has a size-limited cache

// checkInPlace returns an error for each field that needs all rows of a table.
func (c *CSV) checkInPlace() error {
	if !c.InPlace {
		return nil
	}
	var errs []error
	for _, f := range []struct {
		name  string
		value any
		isSet bool
	}{
		{"test", c.Test, c.Test != ""},
		{"shuffle", c.Shuffle, c.Shuffle != 0},
		{"keep_order", c.KeepOrder, c.KeepOrder},
		{"split_by_time", c.SplitByTime, c.SplitByTime != ""},
		{"split_by_group", c.SplitByGroup, c.SplitByGroup != ""},
		{"pictures", c.Pictures, len(c.Pictures) > 0},
	} {
		errs = append(errs, field.Check(!f.isSet, f.name, f.value, "no such field for a table that is read in_place"))
	}
	return errors.Join(errs...)
}

// openParts lists the parts of a table. target may be empty.
func (t *Table) openParts(ctx context.Context, env Env, target string) (*parts.Table, error) {
	o, err := t.partsOptions(env, target)
	if err != nil {
		return nil, err
	}
	return parts.Open(ctx, o)
}

// partsOptions returns the options with which openParts opens a table.
func (t *Table) partsOptions(env Env, target string) (parts.Options, error) {
	filter, err := schema.ParseFilter(t.Where, env.Numerics)
	o := parts.Options{
		Path: t.Path, Bound: env.Parts, Partitions: t.Partitions, Target: target, Format: t.options(env.Numerics),
		Kept: env.sampled, Log: env.Log, SampleRows: env.sampleRows, Filter: filter,
	}
	switch {
	case err != nil:
		return o, err
	case numerics.FilesByExtension.In(env.Numerics):
		return o, fmt.Errorf("in_place: not supported by runs with numerics: %d (start a new run)", env.Numerics)
	case !urls.IsBucket(t.Path):
		o.Path = env.at(t.Path)
	case env.Offline:
		return o, fmt.Errorf("%s: %w", t.Path, ErrOffline)
	}
	o.Bucket = func(address string) (objects.Store, error) {
		src, err := env.remote(address)
		store, lists := src.(objects.Store)
		if err == nil && !lists {
			err = fmt.Errorf("%s: the source from Env.Buckets cannot list a bucket", address)
		}
		return store, err
	}
	return o, nil
}

// openPartsFor lists the parts of the table, with the columns that the job or an evaluation uses. other may be nil.
func (c *CSV) openPartsFor(ctx context.Context, env Env, other *Other) (*parts.Table, error) {
	o, err := c.optionsFor(env, other)
	if c.Periods != nil && other == nil {
		o, err = c.periodOptions(env)
	}
	if err != nil {
		return nil, err
	}
	return parts.Open(ctx, o)
}

// optionsFor returns the options of openPartsFor, without periods.
func (c *CSV) optionsFor(env Env, other *Other) (parts.Options, error) {
	rows := c.Table
	if other != nil {
		rows.Where = cmp.Or(other.Where, rows.Where)
	}
	o, err := rows.partsOptions(env, c.ToPredict()[0])
	o.Needs, o.Format.Select, o.Format.Lenient = c.needs(env, other), c.selection(env, other, o.Filter), other != nil
	o.Format.ValueNumerics = valueNumerics(env, other)
	return o, err
}

// openTable is open for a table that is read in place. other is nil unless the rows are read for an evaluation.
func (c *CSV) openTable(ctx context.Context, env Env, other *Other) (train, test Dataset, err error) {
	env.sampled = cmp.Or(env.sampled, new(parts.Kept))
	defer env.sampled.Release()
	table, err := c.openPartsFor(ctx, env, other)
	if err != nil {
		return nil, nil, err
	}
	dir, inUse, err := env.holdTableDir(table, c.Path)
	if err != nil {
		return nil, nil, err
	}
	var m *manifest
	isNew := false
	if other == nil {
		m, isNew, err = c.fitOnce(ctx, env, table, dir)
	} else {
		c, m, err = c.describeFor(other, table)
	}
	if err == nil {
		m.Notes = slices.Concat(m.Notes, tableNotes(table))
		m.Table.Splits, m.Table.Order = parts.Splits{Test: c.TestSplit, Validation: env.Validation}, table.Order()
		if table.Periods != nil { // package task rejects a validation split
			m.Table.Splits.Validation = 0
		}
		m.Table.Settings = fitSettings(m, env)
		from := parts.Config{Table: table, CacheDir: dir}
		if env.KeepBytes > 0 && env.KeepDir != "" {
			from.CacheDir, from.CacheBytes = env.keptRows(), env.KeepBytes
		}
		train, test, err = c.openInPlace(m, from, env, inUse)
	}
	if err != nil {
		return nil, nil, errors.Join(err, inUse.Close())
	}
	if isNew && table.Periods == nil {
		if err := inPlaceBelow(train).rows.Set.LoadSample(ctx); err != nil {
			return nil, nil, errors.Join(err, Close(train, test))
		}
	}
	return train, test, nil
}

// holdTableDir returns the directory of a table in the cache, which is not evicted until inUse is closed.
func (e Env) holdTableDir(table *parts.Table, path string) (dir string, inUse io.Closer, err error) {
	for {
		if dir, err = e.tableDir(table, path); err != nil {
			return "", nil, err
		}
		if inUse, err = decoded.MarkInUse(dir); err != nil {
			return "", nil, fmt.Errorf("%s: %w", dir, err)
		}
		if files.Exists(filepath.Join(dir, decoded.SourcesName)) { // otherwise it was evicted before the lock
			return dir, inUse, nil
		}
		if err := inUse.Close(); err != nil {
			return "", nil, err
		}
	}
}

// tableDir creates the directory of a table in the cache, and removes those of its earlier versions.
func (e Env) tableDir(table *parts.Table, path string) (string, error) {
	root, err := e.decodedDir()
	if err != nil {
		return "", err
	}
	if !urls.IsBucket(path) {
		if path, err = filepath.Abs(e.at(path)); err != nil {
			return "", err
		}
	}
	version := table.Version()
	dir := files.CacheEntry(filepath.Join(root, "parts-"+hex.EncodeToString(version[:12])))
	if files.Exists(filepath.Join(dir, decoded.SourcesName)) {
		return dir, nil
	}
	const fitBytes = 256 << 10 // for the description of the table, if other files have filled the disk
	decoded.MakeRoom(root, root, fitBytes)
	read := source.Versions{"parts at " + path: hex.EncodeToString(version[:])}
	if err := files.MkdirPrivate(dir); err != nil {
		return "", err
	}
	e.markCache(root)
	if err := removeOutdated(root, read); err != nil {
		e.log().Warn("cannot remove outdated data from the cache", "error", err)
	}
	text, err := json.Marshal(read)
	if err == nil {
		err = files.Create(filepath.Join(dir, decoded.SourcesName), text)
	}
	if errors.Is(err, fs.ErrExist) { // another process has written it, and may hold its lock
		err = nil
	}
	return dir, err
}

// fitOnce returns the manifest of a table from its directory in the cache, or else from the run that it is bound to. If
// neither has it, it is new.
func (c *CSV) fitOnce(ctx context.Context, env Env, table *parts.Table, dir string) (_ *manifest, isNew bool, _ error) {
	m, err := newManifest(c)
	if err != nil {
		return nil, false, err
	}
	fileFor := func(env Env) string {
		settings := fmt.Sprint(numerics.Of(env.Numerics), env.Target, env.Targets)
		key := sha256.Sum256(fmt.Appendf(nil, "dlnode fit 1\n%s\n%s\n%s", settings, m.Spec, env.Fitted.Encode()))
		return filepath.Join(dir, "fit-"+hex.EncodeToString(key[:12])+".json")
	}
	cached, err := files.ReadJSON[*manifest](fileFor(env))
	if err == nil && cached != nil && cached.Table != nil && hasSample(&cached.Table.Binding, table, env) {
		return cached, false, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		env.log().Warn("a cached preprocessing is corrupt; fitting it again", "error", err)
	}
	if m.Table, err = boundFit(m, env); err != nil || m.Table != nil {
		return m, false, err
	}
	if err := c.fit(ctx, env, table, m); err != nil {
		return nil, false, err
	}
	err = files.WriteJSON(fileFor(env), m)
	if env.Target == "" && env.Targets == nil { // the job will come from this data
		env.Target = m.Table.Info.targetType()
		err = errors.Join(err, files.WriteJSON(fileFor(env), m))
	}
	return m, true, err
}

// fitSettings returns the [tableFit.Settings] of a job.
func fitSettings(m *manifest, env Env) string {
	if !supply.BindsFit(env.Numerics) {
		return ""
	}
	sum := sha256.Sum256(m.Spec)
	return hex.EncodeToString(sum[:12])
}

// boundFit returns the table that env.Parts describes, or nil unless that has the fit for this job. The trials of a
// search share their parts, but may differ in their settings.
func boundFit(m *manifest, env Env) (*manifestTable, error) {
	if env.Parts == nil {
		return nil, nil
	}
	t := &manifestTable{Inherited: env.Fitted != nil, unsampled: true}
	if err := json.Unmarshal(env.Parts, &t.boundTable); err != nil {
		return nil, fmt.Errorf("the run's list of parts: %w", err)
	}
	if t.Settings == "" || t.Settings != fitSettings(m, env) {
		return nil, nil
	}
	if err := t.validate(); err != nil {
		return nil, fmt.Errorf("the run's preprocessing: %w", err)
	}
	if !t.suits(env) {
		return nil, nil
	}
	return t, nil
}

// suits reports whether the fit has the type of target and the preprocessing that env asks for.
func (f *tableFit) suits(env Env) bool {
	if own := f.Info.targetType(); own != "" && env.Target != "" && env.Target != own {
		return false
	}
	own, given := PreprocessingOf(f.Info), env.Fitted.Encode()
	return given == nil || bytes.Equal(given, own.Encode()) || bytes.Equal(given, own.WithoutLabels().Encode())
}

// hasSample reports whether a cached manifest was fitted to the sample of the run that a table is bound to, if any.
func hasSample(cached *parts.Binding, table *parts.Table, env Env) bool {
	sameSample := func(a, b parts.Part) bool { return env.Parts == nil || maps.Equal(a.Sampled, b.Sampled) }
	return slices.EqualFunc(cached.Parts, table.Parts, sameSample)
}

// fit fits the preprocessing that env.Fitted does not give to a sample of a table, and stores it in m.
func (c *CSV) fit(ctx context.Context, env Env, whole *parts.Table, m *manifest) error {
	table, err := whole.ForFit(ctx)
	if err != nil {
		return err
	}
	sample, err := table.Sample(ctx, c.TestSplit)
	if err != nil {
		return err
	}
	own, err := c.withTokenizer(env)
	if err != nil {
		return err
	}
	const text = "the table is read in place; its preprocessing and the counts of values are those of %d of its %d rows"
	m.Notes.Note(text, len(sample.Train), whole.Len(split.Train))
	m.Table = &manifestTable{Inherited: env.Fitted != nil}
	if share := table.Selected(sample); c.Where != "" && share < 1 {
		m.Table.Unselected = 1 - share
		const text = "where selects about %.3g%% of the rows; the sizes of splits and batches count all rows"
		m.Notes.Note(text, 100*share)
	}
	w := &setWriter{Log: &m.Notes}
	r, err := tabular.Fit(ctx, sample, own.fittingOptions(env), &imagefile.Budget{}, w.Log)
	if err != nil {
		return err
	}
	if len(r.Transform.Pictures) > 0 {
		return errors.New("in_place: the model reads images, and a table with images cannot be read in place")
	}
	r.AddCategories(table.Values)
	r.Account()
	w.account(sample.Usage)
	m.Fields, m.Table.Binding, m.Table.Info = w.manifest.Fields, whole.Binding, tableInfo(r)
	targets, err := r.CountTargets(ctx, m.Table.Info.Classes)
	if err != nil {
		return err
	}
	m.Table.Classes = targets.Classes
	if targets.Invalid > 0 {
		m.Notes.Warn("%d of the %d rows in the sample are invalid: %v", targets.Invalid, len(r.Train), targets.Cause)
	}
	if m.Table.Warned, err = r.ReportChanges(ctx); err != nil {
		return err
	}
	if name := splitColumnIn(table.Columns); name != "" && !slices.Contains(c.Ignore, name) {
		m.Notes.Warn("column %s does not split a table that is read in place (name the files after the splits)", name)
	}
	return nil
}

// splitColumnIn returns the column that would name the split of each row if the table were read as a whole, or "".
func splitColumnIn(columns []string) string {
	if at := match.Column(columns, "split"); at >= 0 {
		return columns[at]
	}
	return ""
}

// describeFor returns the spec and the manifest of a table on which a trained model is evaluated.
func (c *CSV) describeFor(o *Other, table *parts.Table) (*CSV, *manifest, error) {
	info := o.info()
	needed := append(tabular.Fields(info.Preprocess.Table), c.ToPredict()...)
	if _, err := match.Columns(table.Columns, false, needed...); err != nil {
		return nil, nil, fmt.Errorf("%v: %w", table, err)
	}
	var notes diag.Log
	spec := *c
	spec.Where = cmp.Or(o.Where, c.Where)
	filter, err := schema.ParseFilter(spec.Where, numerics.Newest) // only its columns matter
	if err == nil {
		_, err = filter.In(table.Columns, true, &schema.Usage{}, &notes)
	}
	if err != nil {
		return nil, nil, err
	}
	spec.SampleWeight = weightsIn(table.Columns, c.SampleWeight, &notes)
	m, err := newManifest(&spec)
	if err != nil {
		return nil, nil, err
	}
	m.Notes, m.Table = notes, &manifestTable{evaluated: true}
	m.Table.Binding, m.Table.Info = table.Binding, info
	return &spec, m, nil
}

// tableNotes returns the notes that depend on what lies beside the parts.
func tableNotes(table *parts.Table) diag.Log {
	notes := table.Notes
	if n := len(table.Others); n > 0 {
		const text = "the run keeps the parts that it began with, and does not read %d other Parquet files, " +
			"such as %s (to train on them, run 'dlnode train DATA --from RUN --output NAME.yaml'; " +
			"a job with periods learns new parts whenever it is run again)"
		notes.Warn(text, n, table.Others[n-1])
	}
	return notes
}
