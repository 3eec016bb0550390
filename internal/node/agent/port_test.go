package agent

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/socket"
)

func TestARestartedNodeAsksForItsPortAgain(t *testing.T) {
	t.Parallel()
	var asked []string
	start := func(cfg cluster.Config) (*cluster.Gossip, error) {
		asked = append(asked, cfg.Bind)
		if !strings.HasSuffix(cfg.Bind, ":0") {
			return nil, socket.AddrInUse
		}
		return cluster.Start(cfg, view.Fact{ID: "a", Incarnation: 1, Addr: "127.0.0.1:1"}, func(cluster.Event) {})
	}
	var port chosenPort
	cfg := cluster.Config{Name: "a", Incarnation: 1, Bind: "127.0.0.1:0"}
	first := must(port.startGossip(cfg, start))(t)
	first.Close()
	must(port.startGossip(cfg, start))(t).Close()
	if got, want := fmt.Sprint(asked), fmt.Sprint([]string{cfg.Bind, first.Addr(), cfg.Bind}); got != want {
		t.Errorf("the node has asked for %s, want %s", got, want)
	}
}
