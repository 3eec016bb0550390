package train_test

import (
	"context"
	"testing"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/train"
)

func TestANodeWithoutASecretRejectsUnauthenticatedPeers(t *testing.T) {
	t.Parallel()
	for _, insecure := range []bool{false, true} {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		cfg, address, ended := smallConfig(t), make(chan string, 1), make(chan error, 1)
		cfg.Stay, cfg.Gossip.Insecure = true, insecure
		cfg.Observers = []train.Observer{{Line: func(l train.Line) {
			if l.Ready != nil {
				address <- l.Ready.GRPC
			}
		}}}
		go func() {
			_, err := train.Run(ctx, cfg)
			ended <- err
		}()
		client := rpc.NewClient(rpc.ClientConfig{}) // as the process of another user connects
		defer client.Close()
		select {
		case err := <-ended:
			t.Fatal(err)
		case at := <-address:
			_, err := client.Status(ctx, at)
			if insecure && err != nil || !insecure && wire.KindOf(err) != wire.Refused {
				t.Errorf("insecure: %v; the status has the error %v", insecure, err)
			}
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
