package cluster_test

import (
	"context"
	"fmt"
	"log"

	"github.com/dlnode/dlnode/cluster"
)

// A node joins another on a loopback port, and learns its name and the address of its server by gossip.
func Example() {
	a, err := cluster.Join(cluster.Config{Name: "a"}, "10.0.0.1:7947")
	if err != nil {
		log.Fatal(err)
	}
	defer a.Close()
	b, err := cluster.Join(cluster.Config{Name: "b", Join: []string{a.Addr()}}, "10.0.0.2:7947")
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close()

	if err := b.Await(context.Background(), 2); err != nil {
		log.Fatal(err)
	}
	members, _ := b.Members()
	fmt.Println(members)
	// Output: map[a:10.0.0.1:7947 b:10.0.0.2:7947]
}
