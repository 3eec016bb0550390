package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/node/startup"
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
	if p.dir != "" {
		return p.dir, p.bucket
	}
	dir, address = startup.CheckpointDir(j, run)
	return dir, cmp.Or(p.bucket, address)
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

// bucketStore is like mirror.Store, but the errors of failed have their exit codes.
func bucketStore(ctx context.Context, objects *bucket.Bucket) (store *checkpoint.Store, failed func() error, err error) {
	store, transport, err := mirror.Store(ctx, objects)
	return store, func() error { return bucketError(transport()) }, err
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
