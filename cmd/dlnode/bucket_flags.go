package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/job"
)

// checkpointPlace is the flag --checkpoints: a directory, the address of a bucket, or, if it is given twice, both.
type checkpointPlace struct{ dir, bucket string }

const bucketUsage = "the address of a bucket, s3://BUCKET/PREFIX, to which they are copied, and from which a node without them continues"

// Set implements pflag.Value.
func (p *checkpointPlace) Set(text string) error {
	place, kind := &p.dir, "directory"
	check := bucket.CheckPath
	if bucket.IsAddress(text) {
		place, kind, check = &p.bucket, "bucket", bucket.Check
	}
	if *place != "" {
		return fmt.Errorf("there is one %s already, %s", kind, *place)
	}
	*place = text
	return check(text)
}

// values returns what the flag was given.
func (p *checkpointPlace) values() (all []string) {
	for _, v := range []string{p.dir, p.bucket} {
		if v != "" {
			all = append(all, v)
		}
	}
	return all
}

// String implements pflag.Value.
func (p *checkpointPlace) String() string { return p.dir + p.bucket }

// Type implements pflag.Value.
func (p *checkpointPlace) Type() string { return "string" }

// of returns where a node with the run directory run keeps the checkpoints of a job, and the bucket to copy them to, if there is one.
func (p checkpointPlace) of(j *job.Job, run string) (dir, address string) {
	dir, address = p.dir, p.bucket
	switch {
	case dir != "":
		return dir, address
	case bucket.IsAddress(j.Checkpoint.Dir):
		if address == "" {
			address = j.Checkpoint.Dir
		}
		dir = "checkpoints"
	default:
		dir = j.Checkpoint.Dir
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(run, dir)
	}
	return dir, address
}

// args returns the flag by which a node that launch starts copies to the same bucket.
func (p checkpointPlace) args() []string {
	if p.bucket == "" {
		return nil
	}
	return []string{"--checkpoints", p.bucket}
}

// copies are the checkpoints of a run in a bucket. Without a bucket, its methods do nothing.
type copies struct {
	objects *bucket.Bucket
	mirror  *mirror.Mirror
}

// openCopies checks that checkpoints can be written to a bucket, and begins to copy there. dir is the directory of the local ones.
func (m *Main) openCopies(ctx context.Context, address, dir string, keep int, log *slog.Logger) (c copies, err error) {
	if address == "" {
		return c, nil
	}
	if c.objects, err = bucket.Open(address, m.getenv); err != nil {
		return c, exit(codeUsage, err)
	}
	local, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return c, err
	}
	runs, err := local.Trajectories()
	if err != nil {
		return c, err
	}
	c.mirror, err = mirror.Open(ctx, mirror.Config{Objects: c.objects, Keep: keep, Log: log, MayBeAway: len(runs) > 0})
	return c, bucketError(err)
}

// bucketError gives an error of a bucket its exit code: wrong use, unless it may pass.
func bucketError(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid) {
		return exit(codeUsage, err)
	}
	return err
}

// findBegun is findBegun for a run that has begun in dir or, if it has not, in the bucket.
func (c copies) findBegun(ctx context.Context, j *job.Job, dir string) (begun, error) {
	b, err := findBegun(j, dir)
	if err != nil || len(b.same) > 0 || c.mirror == nil {
		return b, err
	}
	store, failed, err := mirror.Store(ctx, c.objects)
	if err == nil {
		_, b.same, err = runsOf(j, store)
		b.sameIn = store
	}
	return b, errors.Join(bucketError(failed()), err)
}

// close waits until the last checkpoint is copied. The end of ctx shortens that. The error says that a finished run is only on this
// machine.
func (c copies) close(ctx context.Context, finished bool, log *slog.Logger) error {
	if c.mirror == nil {
		return nil
	}
	err := c.mirror.Close(ctx)
	if err != nil && !finished && log != nil {
		log.Warn(err.Error())
		return nil
	}
	return err
}

// openSource opens packed data in a bucket.
func (m *Main) openSource(address string) (dataset.Source, error) {
	b, err := bucket.Open(address, m.getenv)
	return bucket.Source{Bucket: b}, err
}
