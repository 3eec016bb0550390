package run

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// ErrNoPaths matches the error for a run that does not know where its data is, such as the run of a joined node.
var ErrNoPaths = errors.New("does not store the paths of its data files")

// PeersCache is the default limit, in bytes, of the data from other nodes that a node caches.
const PeersCache = 16 << 30

// copiedData returns the job of a joined node's run, and the directory with the node's copy of the data. The job is nil
// if there is no copy. Such a job has no paths, so only the copy is read.
func (r *Run) copiedData() (*job.Job, string) {
	maths, err := r.Maths()
	if err != nil || rundir.Of(r.Path) != "" {
		return nil, ""
	}
	spec, ok := maths.Data.(dataset.Spec)
	for _, d := range rundir.Around(r.Path) {
		if ok && dataset.KeptFromPeers(d.Cache(), spec) {
			j := job.Default()
			j.Maths = *maths
			return j, d.Cache()
		}
	}
	return nil, ""
}

// cacheOfRows returns the size-limited cache in which a run has kept the rows of a table that is read in place, or "".
func (r *Run) cacheOfRows(j *job.Job) string {
	if table, ok := j.Data.(*dataset.CSV); ok && table.InPlace {
		for _, d := range rundir.Around(r.Path) {
			if files.Exists(d.Cache()) {
				return d.Cache()
			}
		}
	}
	return ""
}

// copiedEnv returns the settings with which the copy of a job's data is read.
func (l Loader) copiedEnv(j *job.Job) dataset.Env {
	env := GuestEnv(l.Env, j, noPeers{})
	env.KeepDir, env.KeepBytes = l.copied, l.copiedLimit()
	return env
}

// GuestEnv returns the settings with which a node reads the data of a job that it has received. They lead only to the
// peers, to the node's cache, and to own.TableAt, which no job or peer can set.
func GuestEnv(own dataset.Env, j *job.Job, peers dataset.Source) dataset.Env {
	return dataset.Env{
		Peers: peers, KeepDir: own.KeepDir, KeepBytes: own.KeepBytes,
		TableAt: own.TableAt, Buckets: own.Buckets, Numerics: j.Numerics,
	}
}

func (l Loader) copiedLimit() int64 {
	if l.inputs != nil { // no peer could replace an evicted block
		return math.MaxInt64 / 2
	}
	return cmp.Or(l.Env.KeepBytes, PeersCache)
}

// noPeers is the dataset source for blocks that a joined node's copy lacks. Reading from it fails.
type noPeers struct{}

var errIncompleteCopy = errors.New("this machine has not copied all of it")

func (noPeers) String() string { return "the data of the run" }

func (noPeers) Whole(context.Context, string, int64, func([]byte) error) ([]byte, error) {
	return nil, errIncompleteCopy
}

func (noPeers) Part(context.Context, string, int64, []byte, func(int) error) (int, error) {
	return 0, errIncompleteCopy
}
