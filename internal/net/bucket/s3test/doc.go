// Package s3test has tests of checkpoints in a bucket of a real S3 server: make s3.
package s3test
