package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
)

// A calledNode is a node that has reported its status. The caller closes the client.
type calledNode struct {
	addr        string
	credentials access.Credentials // those that the node has accepted
	client      access.Client
	status      *train.Status
}

// An authority is what entitles a command to call a node.
type authority int

const (
	asOwner  authority = iota // the cluster secret, or being the node's user on its machine
	asMember                  // only the secret: owning one node doesn't entitle a user to stop the others
)

// statusTimeout is how long a node may take to report its status. Users often ask a node because it is overloaded.
const statusTimeout = 5 * time.Second

// callNode asks the node at an address for its status. If c has no secret, it finds the one that the node took by
// default.
func callNode(ctx context.Context, addr string, c access.Credentials, as authority) (*calledNode, error) {
	return callWithAny(ctx, addr, c.ToCall(addr), as)
}

// callWithAny tries credentials in turn. If the node rejects all, it returns the first rejection.
func callWithAny(ctx context.Context, addr string, candidates []access.Credentials, as authority) (*calledNode, error) {
	var rejected error
	for _, candidate := range candidates {
		node, err := callWith(ctx, addr, candidate, as)
		if !is[access.RejectedError](err) {
			return node, err
		}
		rejected = cmp.Or(rejected, err)
	}
	return nil, rejected
}

func callWith(ctx context.Context, addr string, c access.Credentials, as authority) (*calledNode, error) {
	config, err := c.ClientConfig()
	if err != nil {
		return nil, err
	}
	config.TrustUser, config.CallTimeout = as == asOwner, statusTimeout
	client := access.Client{Client: rpc.NewClient(config)}
	s, err := client.NodeStatus(ctx, addr)
	if err != nil {
		client.Close()
		return nil, err
	}
	return &calledNode{addr, c, client, s}, nil
}

// errNoNode reports that a run directory lists no nodes.
var errNoNode = errors.New("no node is training")

// callRun returns the first node of a run directory that answers.
func callRun(ctx context.Context, dir rundir.Dir, c access.Credentials, as authority) (*calledNode, error) {
	roster, err := fleet.ReadRoster(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errNoNode
	} else if err != nil {
		return nil, err
	}
	var ofDir []access.Credentials
	if shared, err := c.OrShared(string(dir)); err == nil && shared != c { // most directories are not shared
		ofDir = append(ofDir, shared)
	}
	failed := fmt.Errorf("the nodes of the run in %s are still starting: try again", dir)
	for _, n := range roster.Nodes {
		node, err := callWithAny(ctx, n.GRPC, slices.Concat(ofDir, c.ToCall(n.GRPC)), as)
		// A node that has not published a status yet reports no incarnation.
		if err == nil && cmp.Or(node.status.Incarnation, n.Incarnation) == n.Incarnation {
			return node, nil
		}
		if err == nil { // a killed node leaves its address behind
			node.client.Close()
			err = fmt.Errorf("it has ended, and another node now has its address %s", n.GRPC)
		}
		failed = fmt.Errorf("%s of the run in %s: %w", n.Node, dir, err)
	}
	return nil, failed
}

// suggestSubdirectory returns an error with the command for a subdirectory in which a node trains, or nil if there is
// none. By default, dlnode run trains in runs/JOB/NAME.
func suggestSubdirectory(dir rundir.Dir, command string) error {
	below, _ := dir.Subdirs() // the caller has an error of its own
	for _, sub := range below {
		if files.Exists(sub.Roster()) {
			return usage("no node is training in %s itself. %s",
				dir, advice.To("For the run in its subdirectory", advice.Dlnode(command, string(sub))))
		}
	}
	return nil
}
