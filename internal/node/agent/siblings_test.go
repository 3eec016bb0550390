package agent

import (
	"net"
	"testing"
)

func TestSiblingsHavePredictablePorts(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().String()
	for _, c := range [][4]string{
		{"", "", "", ""},
		{":0", "10.0.0.1", ":0", "10.0.0.1"},
		{withGossipPort("::1"), "10.0.0.1:9000", "[::1]:7956", "10.0.0.1:9010"},
		{shiftPort(taken, -portStride), "", "127.0.0.1:0", ""},
	} {
		if listen, advertise := shiftAddresses(c[0], c[1], portStride); listen != c[2] || advertise != c[3] {
			t.Errorf("%q: got %q and %q", c, listen, advertise)
		}
	}
}

// On standby, it would report no results, while its sibling would wait for the batches that follow them.
func TestTheFirstNodeOfSeveralCardsStaysInTheView(t *testing.T) {
	for count, want := range map[int]bool{1: true, 2: false} {
		a := &agent{cfg: Config{cards: new(cards)}}
		a.planForCards(count)
		if a.mayStandBy() != want {
			t.Errorf("with %d cards, it may go on standby: %v", count, !want)
		}
	}
}
