package agent

import (
	"net/url"
	"testing"

	"github.com/dlnode/dlnode/cluster"
)

func TestAPageIsReportedWhereOthersReachIt(t *testing.T) {
	for _, tt := range []struct{ page, grpc, want string }{
		{"", "127.0.0.1:1", ""},
		{"http://127.0.0.1:7001", "10.0.0.1:7947", "http://127.0.0.1:7001"},
		{"https://0.0.0.0:7001", "10.0.0.1:7947", "https://10.0.0.1:7001"},
		{"https://[::]:7001", "node-0.example:7947", "https://node-0.example:7001"},
		{"https://[::]:7001", "[fd00::1]:7947", "https://[fd00::1]:7001"},
	} {
		if got := pageAddr(tt.page, tt.grpc); got != tt.want {
			t.Errorf("the page %q of the node at %s is reported as %q, want %q", tt.page, tt.grpc, got, tt.want)
		}
	}
}

func TestAPageForOtherMachinesIsNotReportedOnLoopback(t *testing.T) {
	node := cluster.Config{Name: "n", Incarnation: 1}
	got := Config{HTTP: "https://0.0.0.0:7001", Gossip: node}.pageOutside()
	at := must(url.Parse(got))(t)
	node.Bind, node.Secret = "0.0.0.0:0", []byte("a secret for this test only")
	own := Config{HTTP: "https://0.0.0.0:7001", Gossip: node}
	if got := own.pageOutside(); got != own.HTTP {
		t.Errorf("%s, though the node has an address that others use", got)
	}
	if want, err := node.AdvertiseIP(); err != nil || at.Hostname() != want.String() {
		t.Errorf("reported as %s, want the address %v, %v", got, want, err)
	}
}
