//go:build unix

package host

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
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

func TestTheCopyOfACheckpointDoesNotRecreateARemovedRun(t *testing.T) {
	t.Parallel()
	s, client := newSession(t, "true"), Dir(t.TempDir())
	saveCheckpoint(t, client, 10)
	removed := make(chan error, 1)
	beginRemoval := sync.OnceFunc(func() {
		go func() {
			_, err := s.remove(t.Context(), Removal{ID: "1", UpTo: Everything})
			removed <- err
		}()
	})
	s.client = Peer(WithSums(func(_ context.Context, r pipe.Request) ([]byte, error) {
		if s.copying.TryLock() {
			s.copying.Unlock()
			t.Error("a removal would not wait for the copy")
		}
		beginRemoval()
		_, name := pull.Of(r.Name)
		return pull.Answer(client.run().Checkpoints(), name, r.Offset, r.Length)
	}))
	order(t, s, Orders{Hold: true})
	must(t, s.copyNewestCheckpoint(t.Context()))
	must(t, <-removed)

	if err := s.copyNewestCheckpoint(t.Context()); !errors.Is(err, errRemoved) {
		t.Errorf("a copy after the removal gives the error %v", err)
	}
	if files.Exists(string(s.Dir)) {
		t.Error("the directory of the run exists")
	}
}
