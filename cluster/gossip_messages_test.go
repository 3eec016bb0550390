package cluster

import (
	"testing"
	"time"
)

func TestAMessageReachesAllOrThoseItIsFor(t *testing.T) {
	t.Parallel()
	received := make(chan string, 10)
	listening := func(name string, join ...string) Config {
		cfg := quick(name, join...)
		cfg.Receive = func(msg []byte) { received <- name + " " + string(msg) }
		return cfg
	}
	a := start(t, listening("a"))
	b := start(t, listening("b", a.Addr()))
	c := start(t, listening("c", a.Addr()))
	eventually(t, "all find each other", everyoneSees(a, b, c))
	expect := func(want ...string) {
		t.Helper()
		missing := map[string]bool{}
		for _, w := range want {
			missing[w] = true
		}
		for len(missing) > 0 {
			select {
			case got := <-received:
				if !missing[got] {
					t.Fatalf("received %q", got)
				}
				delete(missing, got)
			case <-time.After(busy):
				t.Fatalf("%v did not arrive", missing)
			}
		}
	}
	if err := a.Send([]byte("to all")); err != nil {
		t.Fatal(err)
	}
	expect("b to all", "c to all")
	if err := a.Send([]byte("to one"), c.fact.Node()); err != nil {
		t.Fatal(err)
	}
	expect("c to one")
	b.Close()
	c.Close()
	a.Close()
	if err := a.Send([]byte("too late")); err != nil {
		t.Errorf("after Close: %v", err)
	}
}
