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
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/net/bucketurl"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// checkpointPlace is the flag --checkpoints: a directory, a bucket URL, or both if the flag is repeated.
type checkpointPlace struct{ dir, bucket string }

const bucketUsage = "a bucket URL, s3://BUCKET/PREFIX, to upload them to and to resume from if the node has none"

// Set implements pflag.Value.
func (p *checkpointPlace) Set(text string) error {
	place, kind := &p.dir, "directory"
	check := bucket.CheckPath
	if bucketurl.Is(text) {
		place, kind, check = &p.bucket, "bucket", bucket.Check
	}
	if *place != "" {
		return fmt.Errorf("only one %s is allowed, and %s was already given", kind, *place)
	}
	*place = text
	return check(text)
}

// String implements pflag.Value.
func (p *checkpointPlace) String() string { return p.dir + p.bucket }

// Type implements pflag.Value.
func (p *checkpointPlace) Type() string { return "string" }

// of returns the checkpoint directory of a job for a node with a run directory, and the bucket to upload to, if any.
func (p checkpointPlace) of(j *job.Job, runDir string) (dir, address string) {
	if p.dir != "" {
		return p.dir, p.bucket
	}
	dir, address = run.CheckpointDir(j, runDir)
	return dir, cmp.Or(p.bucket, address)
}

// args returns the flag that makes a node started by launch upload to the same bucket.
func (p checkpointPlace) args() []string {
	if p.bucket == "" {
		return nil
	}
	return []string{"--checkpoints", p.bucket}
}

// uploads are the checkpoints of a run in a bucket. Without a bucket, its methods do nothing.
type uploads struct {
	objects *bucket.Bucket
	mirror  *mirror.Mirror
}

// openUploads checks that a bucket is writable, and starts uploading the checkpoints in dir to it.
func openUploads(ctx context.Context, address, dir string, keep int, log *slog.Logger) (c uploads, err error) {
	if address == "" {
		return c, nil
	}
	if c.objects, err = bucket.Open(address); err != nil {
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

// bucketError gives a bucket error its exit code: a usage error, unless it is transient.
func bucketError(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid) {
		return exit(codeUsage, err)
	}
	return exit(codeFailed, err)
}

// bucketStore is like mirror.Store, but the errors of failed have their exit codes.
func bucketStore(ctx context.Context, objects *bucket.Bucket) (store *checkpoint.Store, failed func() error, err error) {
	store, transport, err := mirror.Store(ctx, objects)
	return store, func() error { return bucketError(transport()) }, err
}

// close waits until the last checkpoint is uploaded, or ctx is canceled. The error reports that a finished run is only on this
// machine.
func (c uploads) close(ctx context.Context, finished bool, log *slog.Logger) error {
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
