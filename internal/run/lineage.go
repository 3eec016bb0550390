package run

import (
	"cmp"
	"context"
	"encoding/json"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// A run that starts from another run must not validate on records that the other was trained on. It looks them up once, when it begins.
// The samples to leave out become a part of its initial state, and the records a part of its own ledger.

// begin is like [Loader.Task] for a run that may be starting now. If the run begins from trained weights, begin also
// returns its ledger, for [KeepLedger].
func (l Loader) begin(ctx context.Context, j *job.Job, o Origin) (*step.Task, *ledger.Ledger, error) {
	from, source := o.From, o.Fork
	switch {
	case from != nil:
	case j.Pretrained != nil:
		source = j.Pretrained.From
	case j.Weights != nil:
		source = j.Weights.From
	}
	t, err := l.Task(ctx, j, from)
	resumes := from != nil && slices.ContainsFunc(o.same, func(r checkpoint.Run) bool { return r.ID == from.Trajectory })
	if err != nil || resumes || source == "" || numerics.UntrackedData.In(j.Numerics) {
		return t, nil, err
	}
	fewer, own, err := l.holdOut(ctx, t, source, cmp.Or(o.forked, from))
	if err != nil {
		closeData(t)
	}
	return fewer, own, err
}

// holdOut leaves out the validation samples that the run at source was trained on. snap is a checkpoint of that run, or nil.
func (l Loader) holdOut(ctx context.Context, t *step.Task, source string, snap *checkpoint.Snapshot) (*step.Task, *ledger.Ledger, error) {
	if name := filepath.Base(source); name == modelFile || name == trainedFile {
		source = filepath.Dir(source)
	}
	own, err := ledger.Of(ctx, t)
	if err != nil {
		return nil, nil, DataError{Err: err}
	}
	if found, findErr := l.find(source); findErr == nil && found.IsRun() {
		if sameData := l.inheritRecords(ctx, own, found, snap); !sameData {
			own.Source = absolute(source)
		}
	} else if t.Job.Pretrained == nil { // a weights file, which names its job if it is an export
		exportOf, _, _ := describeFile(source) // it has just been loaded
		own.Partial = len(exportOf) > 0
	}
	if t.HeldOut() == nil {
		return t, own, nil
	}
	held, err := dataset.KeysOf(ctx, t.HeldOut())
	if err != nil {
		return nil, nil, DataError{Err: err}
	}
	if n := own.Uncertain(held); n > 0 && !own.Partial {
		l.notify("it is unknown whether %s was trained on %d validation samples: %s", source, n, ledger.WhyUncertain)
	}
	if own.Partial {
		l.notify("warning: %s may have been trained on some validation samples of this run, so their scores may be too optimistic", source)
	}
	fewer, err := t.Without(own.Trained(held))
	if err != nil {
		return nil, nil, &ConfigError{Err: err}
	}
	return fewer, own, nil
}

// inheritRecords adds the trained records of a run to a ledger, or marks that as partial. snap is a checkpoint of the run, or nil.
// It reports whether that run is known to have had the same data as the ledger's own run.
func (l Loader) inheritRecords(ctx context.Context, own *ledger.Ledger, found *locate.Checkpoints, snap *checkpoint.Snapshot) (sameData bool) {
	earlier, ledgerErr := l.ledgerOf(ctx, found, snap)
	switch {
	case ledgerErr == nil:
		own.Inherit(earlier)
		return earlier.Data == own.Data
	case step.DataUseOf(snap).Fingerprint == own.Data: // the split is the same
		own.Partial = descendsFromRun(snap)
		return true
	}
	own.Partial = true
	l.notify("%s has no list of its records, and its data was not found unchanged", found.Path)
	return false
}

// absolute returns the absolute form of a local path, and any other name as it is.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil && files.Exists(abs) {
		return abs
	}
	return path
}

// ledgerOf returns the ledger of a run. If it has none, as older runs don't, its data is read again. snap is one of its checkpoints, or nil.
func (l Loader) ledgerOf(ctx context.Context, found *locate.Checkpoints, snap *checkpoint.Snapshot) (_ *ledger.Ledger, err error) {
	run := &Run{Path: found.Entries[0].Path, Snapshot: snap, Checkpoints: found}
	if snap == nil {
		if known, _ := ledger.Read(found.Store.Dir()); known != nil { // OpenJobData reports a corrupt ledger
			return known, nil
		}
		if run.Snapshot, run.Path, err = found.LoadNewest(func(string, error) {}); err != nil { // loading the weights has reported corrupt ones
			return nil, err
		}
	}
	if known, _ := run.Ledger(); known != nil {
		return known, nil
	}
	reader := Loader{Env: dataset.Env{CacheDir: l.Env.CacheDir, Log: l.Env.Log, Offline: true}, Notify: l.Notify}
	data, err := reader.OpenJobData(ctx, run, "")
	if err != nil {
		return nil, err
	}
	closeData(data.Task)
	data.Ledger.Partial = data.Ledger.Partial || len(data.Notes) > 0
	return data.Ledger, nil
}

// descendsFromRun reports whether a checkpoint shows that its run started from another run.
func descendsFromRun(snap *checkpoint.Snapshot) bool {
	maths, err := job.Restore(snap.Job)
	if err != nil || step.DataUseOf(snap).LeftOut != nil {
		return true
	}
	if origin, err := family.OriginOf(maths); err == nil && origin.Merged {
		return true
	}
	var meta step.Meta
	return json.Unmarshal(snap.Meta, &meta) == nil && meta.Inherited > 0
}

// HasPublicBase reports whether a task starts from a model that anyone can download from the Hugging Face Hub.
func HasPublicBase(ctx context.Context, t *step.Task) bool {
	if t.Job.Pretrained == nil || t.ForkStart() == nil || descendsFromRun(t.ForkStart()) {
		return false
	}
	return hub.IsPublic(ctx, t.Job.Pretrained.From)
}

// KeepLedger stores the ledger of a task's run in its directory of checkpoints, unless it is there. own is [Prepared.Ledger], or nil.
func KeepLedger(ctx context.Context, dir string, t *step.Task, own *ledger.Ledger) (err error) {
	if own != nil {
		return own.Write(dir)
	}
	known, _ := ledger.Read(dir) // a corrupt one is replaced
	if known != nil && known.Data == t.DataUse().Fingerprint {
		return nil
	}
	if own, err = ledger.Of(ctx, t); err != nil {
		return err
	}
	switch start := t.ForkStart(); {
	case start != nil && t.HasPeriods() && known != nil: // of an earlier night
		own.Inherit(known)
	case start != nil: // it came from another node, or from the run directory
		own.Partial = t.Job.Pretrained == nil || descendsFromRun(start)
	}
	return own.Write(dir)
}

// VerifyLedger checks the ledger that is stored beside some checkpoints, and returns its path. The path is "" if there
// is no ledger, as for a single checkpoint, a bucket, or a run of an earlier release.
func VerifyLedger(found *locate.Checkpoints) (path string, err error) {
	if found.Single {
		return "", nil
	}
	if known, err := ledger.Read(found.Store.Dir()); known == nil {
		return "", err
	}
	return filepath.Join(found.Store.Dir(), ledger.Name), nil
}
