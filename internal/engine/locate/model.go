package locate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// Model opens the published model, PEFT adapter or run that name refers to. Adapters and runs are merged into a
// model directory in the cache, so that all other code knows only published models. A GGUF file gets a directory with
// its settings there.
func Model(ctx context.Context, name string, env dataset.Env) (*hub.Model, error) {
	return models{env: env}.open(ctx, name)
}

// ReadBase gives a fine-tuned model the files of the published one that it started from: see family.Run.ReadBase. checkpoint is its path.
func ReadBase(ctx context.Context, r *family.Run, checkpoint string, env dataset.Env) error {
	return models{env: env}.readBase(ctx, r, checkpoint)
}

// models opens a model and, in turn, the models that it was made from.
type models struct {
	env     dataset.Env
	chain   []string // the names that are being opened
	peeking bool     // see peek
}

func (s models) open(ctx context.Context, name string) (*hub.Model, error) {
	if slices.Contains(s.chain, name) {
		return nil, fmt.Errorf("%s is its own base model", name)
	}
	s.chain, s.env.Log = append(s.chain, name), cmp.Or(s.env.Log, slog.New(slog.DiscardHandler))
	path := name
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.env.Dir, path)
	}
	run, errRun := FindRun(path)
	if errRun == nil && run.IsRun() {
		return s.openRun(ctx, name, run)
	} else if errors.As(errRun, new(AmbiguousError)) {
		return nil, errRun
	}
	m, err := hub.Open(ctx, name, s.env)
	if err != nil && files.IsRefusal(errRun) { // it is a run, and no published model
		return nil, errRun
	}
	if err == nil && m.GGUF != "" {
		return s.openGGUF(ctx, m)
	}
	if err != nil || !files.Exists(filepath.Join(m.Dir, family.AdapterFile)) {
		return m, err
	}
	weights, err := m.Weights(ctx)
	if err != nil || !strings.HasPrefix(filepath.Base(weights), "adapter_") { // the directory also has the merged model
		return m, err
	}
	return s.openAdapter(ctx, m, weights)
}

// openGGUF downloads a file only if its header describes a model that dlnode can run.
func (s models) openGGUF(ctx context.Context, m *hub.Model) (*hub.Model, error) {
	header, err := m.RemoteHeader(ctx)
	if header != nil {
		err = errors.Join(family.CheckGGUF(header), header.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("model %s: %w", m.Name, err)
	}
	if _, err := m.Weights(ctx); err != nil {
		return nil, err
	}
	doubts, err := family.GGUFDoubts(m.GGUF, m.Modelfile)
	if err != nil {
		return nil, err
	}
	m.Doubts = append(m.Doubts, doubts...)
	if s.peeking {
		return m, nil
	}
	return s.merged(m, func(dir string) error { return family.UnpackGGUF(dir, m.GGUF, m.Modelfile, s.env.Numerics) }, gguf.Parts(m.GGUF)[0])
}

func (s models) openAdapter(ctx context.Context, m *hub.Model, weights string) (*hub.Model, error) {
	adapter, err := family.OpenAdapter(m.Dir)
	if err != nil {
		return nil, err
	}
	base, err := s.open(ctx, adapter.Base)
	if err == nil && base.GGUF != "" {
		err = errors.New("a PEFT adapter can't be merged into a GGUF file (name the model that the file was made from)")
	} else if err == nil {
		base.KnownDigest, err = base.Digest(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("the base of the adapter %s (base_model_name_or_path in its %s): %w", m.Name, family.AdapterFile, err)
	}
	merged, err := adapter.Identify(ctx, m, base, weights)
	if err != nil || s.peeking {
		return merged, err
	}
	baseWeights, err := base.Weights(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := base.Files(ctx, family.Companions...); err != nil {
		s.env.Log.Warn("an export will lack files of the base model", "error", err)
	}
	return s.merged(merged, func(dir string) error { return adapter.Merge(dir, weights, base.Dir, baseWeights) }, m.Dir, base.Dir)
}

func (s models) openRun(ctx context.Context, name string, run *Checkpoints) (*hub.Model, error) {
	m, err := run.identify(name)
	if err != nil || s.peeking {
		return m, err
	}
	return s.merged(m, func(dir string) error {
		snap, path, err := run.LoadModel(func(path string, err error) {
			s.env.Log.Warn("skipped a corrupt checkpoint", "error", Corruption(path, err))
		})
		if err != nil {
			return err
		}
		tuned, err := family.Restore(snap)
		if err != nil {
			return fmt.Errorf("%s: %w (to start from its weights, add %s to a job with the same layers)",
				name, err, advice.Set("weights.from", name))
		}
		if tuned.Quantized() {
			return fmt.Errorf("%s has a quantized base, so a new round cannot start from it. Put the data of both rounds into one folder, and train "+
				"on that from the same base. Or export it, and start from that file; dlnode then cannot check whether the "+
				"model forgets the earlier data, or whether it was trained on the new validation samples\n%s",
				name, advice.To("To export it", advice.Dlnode("export", name, "FILE.gguf")))
		}
		if err := s.readBase(ctx, tuned, path); err != nil {
			s.env.Log.Warn("an export will lack files of the base model", "error", err)
		}
		_, err = tuned.Export(dir) // the notes are about other frameworks
		return err
	}, run.Entries[len(run.Entries)-1].Path)
}

// BaseName returns the name or the path of the model that a run started from. checkpoint is the path of one of its checkpoints.
func BaseName(r *family.Run, checkpoint string) string {
	name, file := r.Name, rundir.Of(checkpoint).JobFile() // a run stores no path, but its job file has it
	if j, err := job.Load(file); err == nil && j.Pretrained != nil && (j.Pretrained.Name() == name || r.Digest != "") {
		name = j.Pretrained.From
	}
	if r.Local && !filepath.IsAbs(name) {
		name = "./" + name
	}
	for _, dir := range rundir.Of(checkpoint).WorkDirs() {
		if path := filepath.Join(dir, name); !filepath.IsAbs(name) && files.Exists(path) {
			return path
		}
	}
	return name
}

func (s models) readBase(ctx context.Context, r *family.Run, checkpoint string) error {
	if r.GGUFType != "" && r.DType != family.PublishedDType { // a GGUF base has no other files, and opening it could download its weights
		return nil
	}
	name := BaseName(r, checkpoint)
	base, err := s.open(ctx, name)
	if err != nil {
		return err
	}
	if r.Digest != "" {
		base.KnownDigest = digestOf(ctx, name, s.env) // an export downloads no weights
	}
	return r.ReadBase(ctx, base)
}

// keepMerged is how long the cache keeps a merged model after its last use.
const keepMerged = 24 * time.Hour

// merged points m to a cached directory whose files write derives from sources. They are written again if a source file
// has changed.
func (s models) merged(m *hub.Model, write func(dir string) error, sources ...string) (_ *hub.Model, err error) {
	key, cache := sha256.New(), s.env.CacheDir
	fmt.Fprintln(key, numerics.Newest, m.Modelfile) // another release may derive other files
	if m.GGUF != "" {
		fmt.Fprintln(key, numerics.Of(s.env.Numerics))
	}
	for _, source := range sources {
		names := []string{"."}
		entries, _ := os.ReadDir(source) // write reports what it cannot read
		for _, e := range entries {
			names = append(names, e.Name())
		}
		for _, name := range names {
			path, _ := filepath.Abs(filepath.Join(source, name))
			if info, err := os.Stat(path); err == nil && !info.IsDir() {
				fmt.Fprintln(key, path, info.Size(), info.ModTime().UnixNano())
			}
		}
	}
	if cache == "" {
		if cache, err = dataset.DefaultCacheDir(); err != nil {
			return nil, err
		}
	}
	m.Dir = files.CacheEntry(filepath.Join(cache, "merged", fmt.Sprintf("%.16x", key.Sum(nil))))
	now := time.Now()
	if os.Chtimes(m.Dir, now, now) == nil {
		return m, nil
	}
	others, _ := filepath.Glob(filepath.Join(cache, "merged", "*")) // the pattern is valid
	for _, dir := range others {
		if info, err := os.Stat(dir); err == nil && now.Sub(info.ModTime()) > keepMerged {
			_ = files.RemoveAll(dir) // the next merge tries again
		}
	}
	if err := os.MkdirAll(filepath.Dir(m.Dir), 0o777); err != nil {
		return nil, err
	}
	temp, release, err := files.Temp(m.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, release()) }()
	if err := files.MkdirPrivate(temp); err != nil {
		return nil, err
	}
	if err := write(temp); err != nil {
		return nil, err
	}
	errMark := files.Replace(filepath.Join(temp, family.MergedFile), []byte(m.Name+"\n"))
	if err := cmp.Or(errMark, files.Publish(temp, m.Dir)); !files.Exists(m.Dir) {
		return nil, err // otherwise, another process may have been faster
	}
	return m, nil
}

// ImageDir returns the directory of the image files that the table of a job refers to, or "" if there is none. Checkpoints don't
// store it, since no result depends on it.
func ImageDir(jobFile string) string {
	j, err := job.Load(jobFile)
	if err != nil { // the file may have been deleted, or be on another machine
		return ""
	}
	if table, ok := j.Data.(*dataset.CSV); ok {
		return table.Directory
	}
	return ""
}
