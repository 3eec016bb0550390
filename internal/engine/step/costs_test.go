package step

import (
	"slices"
	"testing"
)

func TestCostsReachTheirPlacesOrAreRejected(t *testing.T) {
	t.Parallel()
	b, all := append(costs{2, []uint16{7, 300}}.append(nil), 9), make([]uint16, 5)
	if rest, err := parseCosts(b, all); err != nil || !slices.Equal(rest, []byte{9}) || !slices.Equal(all, []uint16{0, 0, 7, 300, 0}) {
		t.Errorf("costs %v, rest %v, error %v", all, rest, err)
	}
	if _, err := parseCosts(b, all[:3]); err == nil {
		t.Error("costs beyond the step are accepted")
	}
	for n := range len(b) - 1 {
		if _, err := parseCosts(b[:n], all); err == nil {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}
}
