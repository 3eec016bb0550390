package main

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/launch/remote"
	"github.com/dlnode/dlnode/internal/net/bucket"
)

// checkpointPlace is the flag --checkpoints: a directory, a bucket URL, or both if the flag is repeated.
type checkpointPlace remote.Place

const bucketUsage = "a bucket URL, s3://BUCKET/PREFIX, to upload them to and to resume from if the node has none"

// Set implements pflag.Value.
func (p *checkpointPlace) Set(text string) error {
	place, kind := &p.Dir, "directory"
	check := bucket.CheckPath
	if urls.IsBucket(text) {
		place, kind, check = &p.Bucket, "bucket", bucket.Check
	}
	if *place != "" {
		return fmt.Errorf("only one %s is allowed, and %s was already given", kind, *place)
	}
	*place = text
	return check(text)
}

// String implements pflag.Value.
func (p *checkpointPlace) String() string { return p.Dir + p.Bucket }

// Type implements pflag.Value.
func (p *checkpointPlace) Type() string { return "string" }

// args returns the flag that makes a node started by launch upload to the same bucket.
func (p checkpointPlace) args() []string {
	if p.Bucket == "" {
		return nil
	}
	return []string{"--checkpoints", p.Bucket}
}
