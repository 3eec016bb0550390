package startup

import (
	"cmp"
	"context"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// openOwn builds the task of a node with DataFromPeers from the data that the job names. If it can't, it logs why and returns nil.
func (n *node) openOwn(ctx context.Context, origin run.Origin) *step.Task {
	if !files.Exists(n.ownDataMark()) { // this machine may never reach the data, and a peer may still appear
		ctx = retry.WithoutPatience(ctx)
	}
	t, err := n.open(ctx, nil, origin)
	switch {
	case ctx.Err() != nil:
		return nil
	case dataset.Missing(err):
		n.Log.Info("this node does not have the data either", "reason", err)
		return nil
	case err != nil:
		n.Log.Warn("cannot use the data on this node; waiting for a peer that has it", "error", err)
		return nil
	}
	n.Log.Info("this node reads the data itself, and serves it to the others")
	if err := cmp.Or(os.MkdirAll(n.Loader.Env.KeepDir, 0o700), files.Replace(n.ownDataMark(), nil)); err != nil {
		n.Log.Warn("cannot record that this node serves the data; restart it without --data peers", "error", err)
	}
	return t
}

// ownDataMark is a file that exists once openOwn has succeeded. After a restart the node must not ask its peers for the
// data: they train the same job, but may lack blocks that only this node has.
func (n *node) ownDataMark() string { return filepath.Join(n.Loader.Env.KeepDir, "own-data") }
