package cluster_test

import (
	"fmt"
	"log"
	"sync"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/cluster/view"
)

// A node joins another on a loopback port, and learns its name by gossip.
func Example() {
	start := func(name string, join []string, emit func(cluster.Event)) *cluster.Gossip {
		cfg := cluster.Config{Name: name, Incarnation: cluster.NewIncarnation(), Join: join, Wait: true}
		gossip, err := cluster.Start(cfg, view.Fact{ID: name, Incarnation: cfg.Incarnation}, emit)
		if err != nil {
			log.Fatal(err)
		}
		return gossip
	}
	a := start("a", nil, func(cluster.Event) {})
	defer a.Close()

	var first sync.Once
	found := make(chan string, 1)
	b := start("b", []string{a.Addr()}, func(e cluster.Event) {
		first.Do(func() { found <- e.Fact.ID })
	})
	defer b.Close()
	fmt.Println("b has found", <-found)
	// Output: b has found a
}
