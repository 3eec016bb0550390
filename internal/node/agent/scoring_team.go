package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A Team is the nodes that generate the answers for the final scores. Each serves the list of its own answers, which only grows, and
// polls the lists of the others. It implements evaluate.Team.
type Team struct {
	payload pull.Payload
	rank    int
	others  []string // addresses

	mu           sync.Mutex
	own, arrived []scorecard.Answer
}

// maxTeam limits the polls of each node. With more nodes, the longest answer would decide the time anyway.
const maxTeam = 16

// newTeam returns the team of the first scorers that have all data, or nil unless that team includes scorer own and at
// least one other node.
func newTeam(payload pull.Payload, scorers []view.Fact, own int) *Team {
	members := scorers[:min(len(scorers), maxTeam)]
	if i := slices.IndexFunc(members, func(f view.Fact) bool { return !f.Data.Complete() }); i >= 0 { // they are sorted by that
		members = members[:i]
	}
	if own >= len(members) || len(members) == 1 {
		return nil
	}
	t := &Team{payload: payload, rank: own}
	for i, f := range members {
		if i != own {
			t.others = append(t.others, f.Addr)
		}
	}
	return t
}

// Place returns the rank of this node, and the number of nodes.
func (t *Team) Place() (rank, size int) { return t.rank, len(t.others) + 1 }

// Exchange adds answers to the list of this node, and returns the answers of other nodes that have arrived since the
// last call.
func (t *Team) Exchange(own []scorecard.Answer) (arrived []scorecard.Answer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.own = append(t.own, own...)
	arrived, t.arrived = t.arrived, nil
	return arrived
}

// encode returns the answers of this node from an index on.
func (t *Team) encode(from int64) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if from < 0 || from > int64(len(t.own)) {
		return nil, fmt.Errorf("answer %d was requested, but the node has %d", from, len(t.own))
	}
	return json.Marshal(t.own[from:])
}

// copyFrom polls the list of a node until ctx ends. It ignores errors: the node may be about to open its server, and
// this node generates whatever does not arrive.
func (t *Team) copyFrom(ctx context.Context, client *rpc.Client, addr string) {
	for from := 0; notify.Wait(ctx, nil, 2*scoresPoll); {
		var answers []scorecard.Answer
		if text, err := t.payload.Get(ctx, client, addr, int64(from), 0); err != nil || json.Unmarshal(text, &answers) != nil {
			continue
		}
		from += len(answers)
		t.mu.Lock()
		t.arrived = append(t.arrived, answers...)
		t.mu.Unlock()
	}
}
