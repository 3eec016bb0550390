package host

import (
	"context"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/pull"
)

func TestANodeThatIsBehindItsFeedGetsTheNewestCheckpointOfTheClient(t *testing.T) {
	t.Parallel()
	s, client := newSession(t, "true"), Dir(t.TempDir())
	saveCheckpoint(t, client, 10)
	saveCheckpoint(t, client, 20)
	s.client = Peer(WithSums(func(_ context.Context, r pipe.Request) ([]byte, error) {
		_, name := pull.Of(r.Name)
		return pull.Answer(client.run().Checkpoints(), name, r.Offset, r.Length)
	}))
	order(t, s, Orders{Hold: true})
	saveCheckpoint(t, s.Dir, 5)
	_, err := s.answerRelay(t.Context(), inbox.AskCheckpoint)
	must(t, err)

	store, err := checkpoint.Open(checkpoint.OS(), s.Dir.run().Checkpoints())
	must(t, err)
	if newest, _, err := store.Latest([32]byte{}); err != nil || newest.Transition != 20 {
		t.Errorf("the node would restart from %+v: %v", newest, err)
	}
}
