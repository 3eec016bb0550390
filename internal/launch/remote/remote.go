// Package remote finds checkpoints in buckets, and uploads a run's checkpoints. The public packages don't import it, so
// they link no S3 client.
package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// DeniedError reports that a bucket rejects the credentials or the request.
type DeniedError struct{ error }

// Unwrap returns the cause.
func (e DeniedError) Unwrap() error { return e.error }

// classify returns the error of a bucket as a DeniedError, if it is one.
func classify(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid) {
		return DeniedError{err}
	}
	return err
}

// storeIn is like mirror.Store, but the function failed returns errors that have passed through classify.
func storeIn(ctx context.Context, cfg mirror.Config) (store *checkpoint.Store, failed func() error, err error) {
	store, transport, err := cfg.Store(ctx)
	return store, func() error { return classify(transport()) }, err
}

// runSuffix matches the end of a bucket URL that names one run or one checkpoint within a store.
var runSuffix = regexp.MustCompile(`/[0-9a-f]{16}(/[0-9]{12})?/?$`)

// Find returns the checkpoints at a bucket URL. It fails if there are none. log is told of long waits.
func Find(url string, log *slog.Logger) (*locate.Checkpoints, error) {
	url = urls.BucketScheme + strings.TrimRight(url[len(urls.BucketScheme):], "/")
	objects, err := bucket.Open(runSuffix.ReplaceAllString(url, ""))
	if err != nil {
		return nil, &run.ConfigError{Err: err}
	}
	store, failed, err := storeIn(context.Background(), mirror.Config{Objects: objects, Log: log})
	if err != nil {
		return nil, classify(err)
	}
	entries, err := store.List()
	if err := errors.Join(failed(), err); err != nil {
		return nil, classify(err)
	}
	found := locate.Within(store, entries, url)
	found.Failed = failed
	if len(found.Entries) == 0 {
		return nil, fmt.Errorf("no checkpoints in %s", url)
	}
	return found, nil
}

// A Place is where a node keeps its checkpoints. An empty field defaults to the job's setting.
type Place struct{ Dir, Bucket string }

// Of returns p if p.Dir is set, and otherwise fills the empty fields from the job and runDir. An empty Bucket then means no uploads.
func (p Place) Of(j *job.Job, runDir string) Place {
	if p.Dir != "" {
		return p
	}
	dir, address := run.CheckpointDir(j, runDir)
	return Place{dir, cmp.Or(p.Bucket, address)}
}

// Uploads copies the checkpoints of a run to a bucket. Without a bucket, its methods do nothing.
type Uploads struct {
	cfg    mirror.Config
	Mirror *mirror.Mirror
}

// Open checks that a bucket is writable, and starts uploading the checkpoints of a job in dir to it.
func Open(ctx context.Context, address, dir string, j *job.Job, log *slog.Logger) (u Uploads, err error) {
	if address == "" {
		return u, nil
	}
	objects, err := bucket.Open(address)
	if err != nil {
		return u, &run.ConfigError{Err: err}
	}
	local, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return u, err
	}
	runs, err := local.Trajectories()
	if err != nil {
		return u, err
	}
	u.cfg = mirror.Config{Objects: objects, Keep: j.Checkpoint.Keep, Log: log, MayBeAway: len(runs) > 0}
	if task.JobHasPeriods(&j.Maths) {
		u.cfg.Retention = keptNights(u.cfg.Keep)
	}
	u.Mirror, err = mirror.Open(ctx, u.cfg)
	return u, classify(err)
}

// keptNights is the mirror.Retention of a job with periods, which keeps so many nights.
type keptNights int

func (keep keptNights) Obsolete(uploaded *checkpoint.Store, night [32]byte) (entries []checkpoint.Entry, _ error) {
	obsolete, err := nights.Obsolete(uploaded, night, int(keep))
	for _, c := range obsolete {
		entries = append(entries, c.Entry)
	}
	return entries, err
}

// Close waits until the last checkpoint is uploaded, or ctx is canceled. The error reports that a finished run is only on this
// machine.
func (u Uploads) Close(ctx context.Context, finished bool, log *slog.Logger) error {
	if u.Mirror == nil {
		return nil
	}
	err := u.Mirror.Close(ctx)
	if err != nil && !finished && log != nil {
		log.Warn(err.Error())
		return nil
	}
	return err
}

// Resuming returns a copy of the loader that also searches the bucket for a run to resume.
func (u Uploads) Resuming(l run.Loader) run.Loader {
	if u.Mirror != nil {
		l.Remote = func(ctx context.Context) (*checkpoint.Store, func() error, error) {
			return storeIn(ctx, u.cfg)
		}
	}
	return l
}
