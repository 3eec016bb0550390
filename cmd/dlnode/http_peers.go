package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/train"
)

// peerClient asks other nodes for what a live page shows.
type peerClient struct{ *rpc.Client }

// peerClient returns a client with the credentials of a node.
func (m *Main) peerClient(f accessFlags) (peerClient, error) {
	config, err := m.clientConfig(f)
	return peerClient{rpc.NewClient(config)}, err
}

// status returns the status of the node at an address.
func (c peerClient) status(ctx context.Context, addr string) (*train.Status, error) {
	b, err := c.Status(ctx, addr)
	if err != nil {
		return nil, err
	}
	s := &train.Status{}
	if err := json.Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("cannot read the status of %s: %w", addr, err)
	}
	return s, nil
}
